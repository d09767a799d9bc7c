//go:build cgo && linux

/*
 * A write-back: a table of the journal becomes a part of the pool, in one TXG.
 *
 * 1. A transaction keeps the TXG open. The records are written to new places
 *    (records.c). Their indirect blocks and the mark become dirty.
 * 2. When the TXG begins to sync, the pointers in the indirect blocks are
 *    replaced (link_records). ZFS then writes these blocks as always.
 * 3. Before any other task of that TXG, the old blocks are freed (free_old).
 *
 * Steps 2 and 3 do what dbuf_write_ready and dbuf_write_done do for a dbuf. No
 * change through the DMU may be in the same TXG, or in an unsynced one before
 * it: records_settle sees to that, and the caller waits for the write-back.
 */
#include "volume.h"
#include <sys/dsl_synctask.h>

typedef struct {
	cask_vol *vol;
	const record_t *records;
	uint64_t n;
	uint64_t key;
	dmu_buf_impl_t **parents;	/* held, for each record */
	blkptr_t *bps;			/* the new ones; after step 2 the old */
} writeback_t;

/* Is record i the first one below its indirect block? */
static int
is_first(const writeback_t *w, uint64_t i)
{
	return (i == 0 || w->parents[i] != w->parents[i - 1]);
}

static int
no_check(void *arg, dmu_tx_t *tx)
{
	(void) arg, (void) tx;
	return (0);
}

static void
free_old(void *arg, dmu_tx_t *tx)
{
	writeback_t *w = arg;

	for (uint64_t i = 0; i < w->n; i++) {
		(void) dsl_dataset_block_kill(dmu_objset_ds(w->vol->os),
		    &w->bps[i], tx, B_FALSE);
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

/* Only readers hold the dbuf of a record, and they have the range lock. */
static void
forget_dbuf(cask_vol *v, uint64_t blkid)
{
	dmu_buf_impl_t *db;

	while ((db = dbuf_find(v->os, DATA_OBJ, 0, blkid)) != NULL) {
		if (zfs_refcount_is_zero(&db->db_holds)) {
			dbuf_destroy(db);
		} else {
			mutex_exit(&db->db_mtx);
			(void) sched_yield();
		}
	}
}

/* Returns how many more bytes the record takes. *bp becomes the old pointer. */
static int64_t
link_one(cask_vol *v, dmu_buf_impl_t *parent, uint64_t blkid, blkptr_t *bp,
    dmu_tx_t *tx)
{
	blkptr_t *in = pointer_in(v, parent, blkid), old = *in;

	if (BP_IS_HOLE(bp) && old.blk_birth != 0 &&
	    spa_feature_is_active(v->spa, SPA_FEATURE_HOLE_BIRTH)) {
		BP_SET_LSIZE(bp, v->block_size);
		BP_SET_TYPE(bp, v->dn->dn_type);
		BP_SET_BIRTH(bp, dmu_tx_get_txg(tx), 0);
	}
	dsl_dataset_block_born(dmu_objset_ds(v->os), bp, tx);
	rw_enter(&parent->db_rwlock, RW_WRITER);
	*in = *bp;
	rw_exit(&parent->db_rwlock);
	forget_dbuf(v, blkid);
	*bp = old;
	return (bp_get_dsize_sync(v->spa, in) - bp_get_dsize_sync(v->spa, bp));
}

/*
 * An unmap at the end lowers the last block on the disk, but not the one in
 * memory, which dnode_new_blkid looks at. ZFS frees nothing beyond it.
 */
static void
raise_last(dnode_t *dn, uint64_t blkid)
{
	mutex_enter(&dn->dn_mtx);
	dn->dn_phys->dn_maxblkid = MAX(dn->dn_phys->dn_maxblkid, blkid);
	mutex_exit(&dn->dn_mtx);
}

/* arc_release: the ARC's copy of a block must not change with the dbuf. */
static void
link_records(void *arg, dmu_tx_t *tx)
{
	writeback_t *w = arg;
	cask_vol *v = w->vol;
	int64_t grown = 0;

	ring_name_key(v, w->key, tx);
	if (w->n == 0)
		return;
	arc_release(v->dn->dn_dbuf->db_buf, v->dn->dn_dbuf);
	raise_last(v->dn, w->records[w->n - 1].blkid);
	zfs_locked_range_t *lr = zfs_rangelock_enter(&v->ranges, 0, UINT64_MAX,
	    RL_WRITER);
	for (uint64_t i = 0; i < w->n; i++) {
		dmu_buf_impl_t *db = w->parents[i];
		if (is_first(w, i))
			arc_release(db->db_buf, db);
		grown += link_one(v, db, w->records[i].blkid, &w->bps[i], tx);
	}
	zfs_rangelock_exit(lr);
	dnode_diduse_space(v->dn, grown);
	free_old_first(w, tx);
}

static int
hold_parents(writeback_t *w)
{
	cask_vol *v = w->vol;
	int e = 0;

	for (uint64_t i = 0; e == 0 && i < w->n; i++) {
		uint64_t blkid = w->records[i].blkid;
		if (i > 0 && w->parents[i - 1]->db_blkid == parent_of(v, blkid))
			dbuf_add_ref(w->parents[i] = w->parents[i - 1], v);
		else
			e = parent_hold(v, blkid, &w->parents[i]);
	}
	return (e);
}

/*
 * One hold covers each indirect block. The space for the other records is not
 * reserved: cask_load has seen enough.
 */
static int
begin_tx(writeback_t *w, dmu_tx_t **out)
{
	cask_vol *v = w->vol;
	dmu_tx_t *tx = *out = dmu_tx_create(v->os);
	uint64_t region = UINT64_MAX;

	dmu_tx_mark_netfree(tx);
	dmu_tx_hold_write_by_dnode(tx, v->mark_dn, 0, MARK_BYTES);
	for (uint64_t i = 0; i < w->n; i++) {
		uint64_t off = w->records[i].blkid * v->block_size;
		if (is_first(w, i)) {
			dmu_tx_hold_write_by_dnode(tx, v->dn, off,
			    v->block_size);
		}
		if (off / v->region != region &&
		    all_zero(w->records[i].data, v->block_size)) {
			region = off / v->region;
			region_hold(v, off, v->block_size, tx);
		}
	}
	return (tx_assign(v, tx, 1));
}

/* The mark record is writable. */
static void
dirty_records(writeback_t *w, dmu_tx_t *tx)
{
	cask_vol *v = w->vol;

	rw_enter(&v->dn->dn_struct_rwlock, RW_WRITER);
	dnode_new_blkid(v->dn, w->records[w->n - 1].blkid, tx, B_FALSE,
	    B_FALSE);
	rw_exit(&v->dn->dn_struct_rwlock);
	for (uint64_t i = 0; i < w->n; i++) {
		const record_t *r = &w->records[i];
		uint64_t off = r->blkid * v->block_size;
		if (is_first(w, i))
			dmu_buf_will_dirty(&w->parents[i]->db, tx);
		if (!all_zero(r->data, v->block_size))
			continue;
		region_set(v, off, v->block_size, tx);
		if (r->rewritten)
			ghost_add(v, off, v->block_size, tx);
	}
}

/* After CASK_SUSPENDED the TXG stays open, and never gets to the disk. */
static int
write_back(writeback_t *w, uint64_t seq, int tainted)
{
	cask_vol *v = w->vol;
	dmu_tx_t *tx;
	int e = w->n > 0 ? records_settle(v) : 0;

	if (e != 0 || (e = hold_parents(w)) != 0 || (e = begin_tx(w, &tx)) != 0)
		return (e);
	uint64_t txg = dmu_tx_get_txg(tx);
	if (records_write(v, w->records, w->n, txg, w->bps) != 0)
		return (CASK_SUSPENDED);
	if (seq != 0)
		mark_advance(v, seq, 0, 0, tx);
	if (tainted)
		mark_advance(v, 0, 0, 0, tx);
	if (w->n > 0)
		dirty_records(w, tx);
	dsl_early_sync_task_nowait(dmu_objset_pool(v->os), link_records, w, tx);
	dmu_tx_commit(tx);
	txg_wait_synced(dmu_objset_pool(v->os), txg);
	return (file_flush_error(v->path));
}

int
write_back_table(cask_vol *v, const uint64_t *words, const cask_call *c)
{
	writeback_t w = { v, (const record_t *)words, c->n, c->key,
	    calloc(c->n + 1, sizeof (*w.parents)),
	    calloc(c->n + 1, sizeof (*w.bps)) };

	VERIFY(w.parents != NULL && w.bps != NULL);
	int e = write_back(&w, c->seq, c->tainted);
	for (uint64_t i = 0; w.parents[i] != NULL; i++)
		dbuf_rele(w.parents[i], v);
	free(w.parents);
	free(w.bps);
	return (e);
}
