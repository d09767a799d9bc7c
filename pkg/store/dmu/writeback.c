//go:build caskzfs

/*
 * A write-back: the spilled records become a part of the pool, in their TXG.
 *
 * 1. Their parents are written to new places, with the new pointers. The
 *    indirect blocks above the parents, and the mark, become dirty.
 * 2. When the TXG begins to sync, the pointers to the parents are replaced
 *    (link_parents). ZFS then writes the dirty blocks as always.
 * 3. Before any other task of that TXG, the old blocks are freed (free_old).
 *
 * That is what dbuf_write_ready and dbuf_write_done do for a dbuf. No change
 * through the DMU may be in the same TXG, or in an unsynced one before it:
 * tree_settle sees to that, and the caller waits for the write-back.
 */
#include "volume.h"
#include <sys/dsl_synctask.h>

#define	READ_AHEAD	64	/* parents at once */

typedef struct {
	dmu_buf_impl_t *above;	/* held */
	uint64_t id;
	uint64_t first, end;	/* its records */
	blkptr_t bp, old;
} parent_t;

typedef struct {
	cask_vol *vol;
	dmu_tx_t *tx;
	uint64_t key;
	spilled_t *spilled;	/* ours to free after step 2 */
	uint64_t n_spilled;
	spilled_t **records;	/* those that count, ascending */
	blkptr_t *old;		/* of each one */
	uint64_t n;
	parent_t *parents;
	uint64_t n_parents;
} writeback_t;

static int
by_number(const void *a, const void *b)
{
	return (TREE_CMP((*(spilled_t **)a)->blkid, (*(spilled_t **)b)->blkid));
}

static void
list_changes(writeback_t *w)
{
	w->records = calloc(w->n_spilled + 1, sizeof (*w->records));
	w->old = calloc(w->n_spilled + 1, sizeof (*w->old));
	w->parents = malloc((w->n_spilled + 1) * sizeof (*w->parents));
	VERIFY(w->records != NULL && w->old != NULL && w->parents != NULL);
	for (uint64_t i = 0; i < w->n_spilled; i++) {
		if (!w->spilled[i].replaced)
			w->records[w->n++] = &w->spilled[i];
	}
	qsort(w->records, w->n, sizeof (*w->records), by_number);
	for (uint64_t i = 0; i < w->n; i++) {
		uint64_t id = w->records[i]->blkid / CHILDREN;
		if (i == 0 || w->parents[w->n_parents - 1].id != id) {
			w->parents[w->n_parents++] =
			    (parent_t){ .id = id, .first = i };
		}
		w->parents[w->n_parents - 1].end = i + 1;
	}
}

/* A hole where something was says when it was made. */
static void
date_hole(writeback_t *w, blkptr_t *bp, const blkptr_t *old, int level)
{
	cask_vol *v = w->vol;

	if (!BP_IS_HOLE(bp) || BP_GET_LOGICAL_BIRTH(old) == 0 ||
	    !spa_feature_is_active(v->spa, SPA_FEATURE_HOLE_BIRTH))
		return;
	BP_SET_LSIZE(bp, level == 0 ? v->block_size : CHILDREN * sizeof (*bp));
	BP_SET_TYPE(bp, v->dn->dn_type);
	BP_SET_LEVEL(bp, level);
	BP_SET_BIRTH(bp, dmu_tx_get_txg(w->tx), 0);
}

/* The DMU knows what a hole has in it, and the other copies of a block. */
static int
read_parent(cask_vol *v, parent_t *p, blkptr_t *children)
{
	dmu_buf_impl_t *db;
	int e = indirect_hold(v, 2, p->id / CHILDREN, &p->above);

	if (e != 0)
		return (e);
	p->old = indirect_child(p->above, p->id);
	if (parents_get(&v->parents, p->id, &p->old, children, CHILDREN) ||
	    (e = indirect_hold(v, 1, p->id, &db)) != 0)
		return (e);
	memcpy(children, db->db.db_data, CHILDREN * sizeof (*children));
	dbuf_rele(db, v);
	return (0);
}

static int
write_parent(writeback_t *w, parent_t *p, writer_t *writer)
{
	blkptr_t children[CHILDREN];
	uint64_t fill = 0;
	int e = read_parent(w->vol, p, children);

	if (e != 0)
		return (e);
	for (uint64_t i = p->first; i < p->end; i++) {
		blkptr_t *in = &children[w->records[i]->blkid % CHILDREN];
		w->old[i] = *in;
		*in = w->records[i]->bp;
		date_hole(w, in, &w->old[i], 0);
	}
	for (int i = 0; i < CHILDREN; i++)
		fill += !BP_IS_HOLE(&children[i]);
	if (fill == 0)	/* it becomes a hole: dbuf_write_children_ready */
		memset(children, 0, sizeof (children));
	const char *raw = writer_add(writer, p->id, children, &p->bp);
	if (!BP_IS_HOLE(&p->bp))
		BP_SET_FILL(&p->bp, fill);
	date_hole(w, &p->bp, &p->old, 1);
	if (raw != NULL)
		parents_keep(&w->vol->parents, p->id, &p->bp, raw);
	return (0);
}

/* Errors show again in read_parent. */
static void
read_ahead(writeback_t *w, uint64_t from)
{
	record_t some[READ_AHEAD];
	uint64_t n = MIN(READ_AHEAD, w->n_parents - from);

	for (uint64_t i = 0; i < n; i++)
		some[i] = (record_t){ w->parents[from + i].id * CHILDREN };
	(void) records_load(w->vol, some, n);
}

static int
write_parents(writeback_t *w)
{
	writer_t writer;
	int e = 0;

	writer_begin(&writer, w->vol, 1, dmu_tx_get_txg(w->tx));
	for (uint64_t i = 0; e == 0 && i < w->n_parents; i++) {
		if (i % READ_AHEAD == 0)
			read_ahead(w, i);
		e = write_parent(w, &w->parents[i], &writer);
	}
	int written = writer_end(&writer);
	return (e != 0 ? e : written);
}

/* Is parent i the first one below its indirect block? */
static int
is_first(const writeback_t *w, uint64_t i)
{
	return (i == 0 || w->parents[i].above != w->parents[i - 1].above);
}

/* The mark record is writable. */
static void
dirty_above(writeback_t *w)
{
	cask_vol *v = w->vol;

	rw_enter(&v->dn->dn_struct_rwlock, RW_WRITER);
	dnode_new_blkid(v->dn, w->records[w->n - 1]->blkid, w->tx, B_FALSE,
	    B_FALSE);
	rw_exit(&v->dn->dn_struct_rwlock);
	for (uint64_t i = 0; i < w->n_parents; i++) {
		if (is_first(w, i))
			dmu_buf_will_dirty(&w->parents[i].above->db, w->tx);
	}
	for (uint64_t i = 0; i < w->n; i++) {
		const spilled_t *r = w->records[i];
		uint64_t off = r->blkid * v->block_size;
		if (r->zero)
			region_set(v, off, v->block_size, w->tx);
		if (r->zero && r->rewritten)
			ghost_add(v, off, v->block_size, w->tx);
	}
}

static int
no_check(void *arg, dmu_tx_t *tx)
{
	(void) arg, (void) tx;
	return (0);
}

/*
 * Each task that counts blocks needs this, as dsl_dataset_sync does: the counts
 * may have been written already in this TXG.
 */
static dsl_dataset_t *
dirty_dataset(cask_vol *v, dmu_tx_t *tx)
{
	dsl_dataset_t *ds = dmu_objset_ds(v->os);

	dmu_buf_will_dirty(ds->ds_dbuf, tx);
	return (ds);
}

/* A record that was replaced never belonged to the dataset. */
static void
free_old(void *arg, dmu_tx_t *tx)
{
	writeback_t *w = arg;
	dsl_dataset_t *ds = dirty_dataset(w->vol, tx);

	for (uint64_t i = 0; i < w->n; i++)
		(void) dsl_dataset_block_kill(ds, &w->old[i], tx, B_FALSE);
	for (uint64_t i = 0; i < w->n_parents; i++) {
		(void) dsl_dataset_block_kill(ds, &w->parents[i].old, tx,
		    B_FALSE);
	}
	for (const spilled_t *s = w->spilled; s < w->spilled + w->n_spilled;
	    s++) {
		if (s->replaced && !BP_IS_HOLE(&s->bp))
			zio_free(w->vol->spa, dmu_tx_get_txg(tx), &s->bp);
	}
}

/*
 * An early task must not free blocks (dsl_early_sync_task_verify). And a task
 * that takes a snapshot must find them freed, so this one goes to the front.
 */
static void
free_old_first(writeback_t *w, dmu_tx_t *tx)
{
	dsl_sync_task_t *t = kmem_zalloc(sizeof (*t), KM_SLEEP);

	t->dst_pool = dmu_tx_pool(tx);
	t->dst_txg = dmu_tx_get_txg(tx);
	t->dst_space_check = ZFS_SPACE_CHECK_NONE;
	t->dst_checkfunc = no_check;
	t->dst_syncfunc = free_old;
	t->dst_arg = w;
	t->dst_nowaiter = B_TRUE;
	VERIFY(txg_list_add(&t->dst_pool->dp_sync_tasks, t, t->dst_txg));
}

/* Returns how many more bytes the new block takes than the old one. */
static int64_t
born(cask_vol *v, const blkptr_t *bp, const blkptr_t *old, dmu_tx_t *tx)
{
	dsl_dataset_block_born(dmu_objset_ds(v->os), bp, tx);
	return (bp_get_dsize_sync(v->spa, bp) - bp_get_dsize_sync(v->spa, old));
}

static void
count_space(writeback_t *w, dmu_tx_t *tx)
{
	cask_vol *v = w->vol;
	int64_t grown = 0;

	(void) dirty_dataset(v, tx);
	for (uint64_t i = 0; i < w->n; i++)
		grown += born(v, &w->records[i]->bp, &w->old[i], tx);
	for (uint64_t i = 0; i < w->n_parents; i++)
		grown += born(v, &w->parents[i].bp, &w->parents[i].old, tx);
	dnode_diduse_space(v->dn, grown);
}

/* The ARC's copy of a block must not change with the dbuf: dbuf_release_bp. */
static void
detach_from_arc(dmu_buf_impl_t *db)
{
	mutex_enter(&db->db_mtx);
	arc_release(db->db_buf, db);
	mutex_exit(&db->db_mtx);
}

/*
 * An unmap at the end lowers the last block on the disk, but not the one in
 * memory, which dnode_new_blkid looks at. ZFS frees nothing beyond it.
 */
static void
raise_last(dnode_t *dn, uint64_t blkid)
{
	detach_from_arc(dn->dn_dbuf);
	mutex_enter(&dn->dn_mtx);
	dn->dn_phys->dn_maxblkid = MAX(dn->dn_phys->dn_maxblkid, blkid);
	mutex_exit(&dn->dn_mtx);
}

/* A dbuf beyond the last block has no parent, so records go one by one. */
static void
link_parent(writeback_t *w, const parent_t *p)
{
	rw_enter(&p->above->db_rwlock, RW_WRITER);
	((blkptr_t *)p->above->db.db_data)[p->id % CHILDREN] = p->bp;
	rw_exit(&p->above->db_rwlock);
	for (uint64_t i = p->first; i < p->end; i++)
		forget_dbuf(w->vol, 0, w->records[i]->blkid);
	forget_dbuf(w->vol, 1, p->id);
}

static void
link_parents(void *arg, dmu_tx_t *tx)
{
	writeback_t *w = arg;
	cask_vol *v = w->vol;

	ring_name_key(v, w->key, tx);
	if (w->n == 0)
		return;
	count_space(w, tx);
	raise_last(v->dn, w->records[w->n - 1]->blkid);
	zfs_locked_range_t *lr = zfs_rangelock_enter(&v->ranges, 0, UINT64_MAX,
	    RL_WRITER);
	for (uint64_t i = 0; i < w->n_parents; i++) {
		if (is_first(w, i))
			detach_from_arc(w->parents[i].above);
		link_parent(w, &w->parents[i]);
	}
	spilled_forget(&v->spilled);
	zfs_rangelock_exit(lr);
	free_old_first(w, tx);
}

static int
write_back(writeback_t *w, uint64_t seq, int tainted)
{
	cask_vol *v = w->vol;
	uint64_t txg = dmu_tx_get_txg(w->tx);

	if (write_parents(w) != 0)
		return (spill_abandon(v));
	if (seq != 0)
		mark_advance(v, seq, 0, 0, w->tx);
	if (tainted)
		mark_advance(v, 0, 0, 0, w->tx);
	if (w->n > 0)
		dirty_above(w);
	dsl_early_sync_task_nowait(dmu_objset_pool(v->os), link_parents, w,
	    w->tx);
	dmu_tx_commit(w->tx);
	txg_wait_synced(dmu_objset_pool(v->os), txg);
	free(w->spilled);
	return (file_flush_error(v->path));
}

int
write_back_table(cask_vol *v, const uint64_t *words, const cask_call *c)
{
	int e = spill_records(v, (const record_t *)words, c->n);

	if (e != 0)
		return (e);
	writeback_t w = { v, spill_end(v), c->key, v->spilled.all,
	    v->spilled.n };
	list_changes(&w);
	e = write_back(&w, c->seq, c->tainted);
	for (uint64_t i = 0; i < w.n_parents && w.parents[i].above != NULL; i++)
		dbuf_rele(w.parents[i].above, v);
	free(w.parents);
	free(w.old);
	free(w.records);
	return (e);
}
