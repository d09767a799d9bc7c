//go:build caskzfs

/* The volume's dataset: open and close. */
#include "volume.h"

static int
hold_mark(cask_vol *v)
{
	int e = dnode_hold(v->os, MARK_OBJ, v, &v->mark_dn);

	if (e != 0)
		return (e);
	e = dmu_buf_hold(v->os, MARK_OBJ, 0, v, &v->mark, DMU_READ_NO_PREFETCH);
	if (e != 0)
		return (e);
	mark_t *m = mark_of(v);
	if (v->mark->db_size != MARK_BYTES || mark_check(m) != 0 ||
	    m->region < v->block_size)
		return (CASK_FORMAT);
	v->region = m->region;
	return (0);
}

static int
hold_objects(cask_vol *v)
{
	int e = zap_lookup(v->os, ZAP_OBJ, "size", 8, 1, &v->size);

	if (e != 0)
		return (e);
	e = dnode_hold(v->os, DATA_OBJ, v, &v->dn);
	if (e != 0)
		return (e);
	v->block_size = v->dn->dn_datablksz;
	v->spilled.max = CASK_SPILL_BYTES / v->block_size;
	if (v->dn->dn_indblkshift != INDIRECT_SHIFT)
		return (CASK_FORMAT);
	return (hold_mark(v));
}

/* Perform what a crash has left in the mark record and in the log. */
static int
recover(cask_vol *v)
{
	uint64_t unit = v->block_size;

	v->zil = dmu_objset_zil(v->os);
	v->max_record = MAX(zil_max_copied_data(v->zil) / unit, 1) * unit;
	if (v->max_record > zil_max_copied_data(v->zil))
		v->max_record = align_down(zil_max_copied_data(v->zil), 512ULL);
	int e = replay_free(v);
	if (e != 0)
		return (e);
	e = log_replay(v);
	if (e == 0)
		v->zil = zil_open(v->os, log_fetch, NULL);
	return (e);
}

static void
release(cask_vol *v)
{
	if (v->mark != NULL)
		dmu_buf_rele(v->mark, v);
	if (v->mark_dn != NULL)
		dnode_rele(v->mark_dn, v);
	if (v->dn != NULL)
		dnode_rele(v->dn, v);
	if (v->os != NULL) {
		(void) dmu_objset_evict_dbufs(v->os);
		dmu_objset_disown(v->os, B_FALSE, v);
	}
	taskq_destroy(v->trimmer);
	lost_free(v);
	zfs_rangelock_fini(&v->ranges);
	parents_drop(&v->parents);
	mutex_destroy(&v->parents.lock);
	mutex_destroy(&v->spilled.lock);
	mutex_destroy(&v->mark_lock);
	free(v->path);
	free(v->fresh);
	free(v);
}

static cask_vol *
allocate(const char *pool, const char *path)
{
	cask_vol *v = calloc(1, sizeof (*v));

	if (v == NULL || (v->fresh = calloc(1, FRESH_BYTES)) == NULL) {
		free(v);
		return (NULL);
	}
	(void) snprintf(v->pool, sizeof (v->pool), "%s", pool);
	(void) snprintf(v->name, sizeof (v->name), "%s/vol", pool);
	v->path = strdup(path);
	v->trimmer = taskq_create("cask-trim", 1, 0, 0, 0, 0);
	zfs_rangelock_init(&v->ranges, NULL, NULL);
	mutex_init(&v->mark_lock, NULL, MUTEX_DEFAULT, NULL);
	mutex_init(&v->spilled.lock, NULL, MUTEX_DEFAULT, NULL);
	mutex_init(&v->parents.lock, NULL, MUTEX_DEFAULT, NULL);
	return (v);
}

static int
own_dataset(cask_vol *v, boolean_t read_only)
{
	int e = dmu_objset_own(v->name, DMU_OST_ZVOL, read_only, B_FALSE, v,
	    &v->os);

	if (e != 0)
		return (e);
	v->spa = dmu_objset_spa(v->os);
	return (hold_objects(v));
}

int
cask_open(const char *pool, const char *path, cask_cache cache,
    _Bool accept_loss, cask_vol **out)
{
	cask_vol *v = allocate(pool, path);

	if (v == NULL)
		return (ENOMEM);
	v->parents.n = cache.parents;
	v->caches_records = cache.records;
	v->accept_loss = accept_loss;
	int e = own_dataset(v, B_FALSE);
	if (e == 0) {
		v->spa->spa_dedup_table_quota = cache.table;
		e = recover(v);
	}
	if (e != 0) {
		release(v);
		return (e);
	}
	snapshot_clean_up(v);
	*out = v;
	return (0);
}

int
cask_close(cask_vol *v)
{
	char pool[ZFS_MAX_DATASET_NAME_LEN];

	if (spa_suspended(v->spa))
		return (CASK_SUSPENDED);
	memcpy(pool, v->pool, sizeof (pool));
	zil_close(v->zil);
	txg_wait_synced(dmu_objset_pool(v->os), 0);
	int flushed = file_flush_error(v->path);
	release(v);
	int e = cask_export(pool);
	return (flushed != 0 ? flushed : e);
}

int
cask_view_close(cask_vol *v)
{
	char pool[ZFS_MAX_DATASET_NAME_LEN];
	spa_t *spa;

	memcpy(pool, v->pool, sizeof (pool));
	release(v);
	/* an export waits for that only if the pool is writable */
	if (spa_open(pool, &spa, FTAG) == 0) {
		spa_evicting_os_wait(spa);
		spa_close(spa, FTAG);
	}
	return (cask_export(pool));
}

int
cask_view_open(const char *pool, const char *path, cask_vol **out)
{
	cask_vol *v = allocate(pool, path);
	int e = v == NULL ? ENOMEM : pool_import(pool, path, 1);

	if (e != 0) {
		if (v != NULL)
			release(v);
		return (e);
	}
	if ((e = own_dataset(v, B_TRUE)) != 0)
		(void) cask_view_close(v);
	else
		*out = v;
	return (e);
}

int
cask_view_read(cask_vol *v, uint64_t off, uint64_t len, void *buf)
{
	if (off > v->size || len > v->size - off)
		return (EINVAL);
	return (dmu_read(v->os, DATA_OBJ, off, len, buf, DMU_READ_NO_PREFETCH));
}

void
cask_info(cask_vol *v, uint64_t *words)
{
	mutex_enter(&v->mark_lock);
	uint64_t mark = mark_of(v)->seq;
	words[0] = v->size;
	mutex_exit(&v->mark_lock);
	words[1] = v->block_size;
	words[2] = mark;
	words[3] = spa_last_synced_txg(v->spa);
	words[4] = spilled_count(&v->spilled);
}

void
cask_space(cask_vol *v, uint64_t *used, uint64_t *room)
{
	*used = metaslab_class_get_alloc(spa_normal_class(v->spa));
	*room = available(v);
}

int
cask_suspended(cask_vol *v)
{
	return (spa_suspended(v->spa));
}

void
cask_give_back(cask_vol *v)
{
	parents_drop(&v->parents);
	dnode_evict_dbufs(v->dn);
	memory_give_back(v->spa);
}
