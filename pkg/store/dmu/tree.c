//go:build caskzfs

/* The indirect blocks of the volume, as the journal's calls see them. */
#include "volume.h"

int
indirect_hold(cask_vol *v, int level, uint64_t id, dmu_buf_impl_t **out)
{
	dnode_t *dn = v->dn;

	rw_enter(&dn->dn_struct_rwlock, RW_READER);
	dmu_buf_impl_t *db = dbuf_hold_level(dn, level, id, v);
	rw_exit(&dn->dn_struct_rwlock);
	if (db == NULL)
		return (EIO);
	int e = dbuf_read(db, NULL, DB_RF_CANFAIL | DB_RF_NOPREFETCH);
	if (e != 0)
		dbuf_rele(db, v);
	else
		*out = db;
	return (e);
}

blkptr_t
indirect_child(dmu_buf_impl_t *db, uint64_t id)
{
	rw_enter(&db->db_rwlock, RW_READER);
	blkptr_t bp = ((blkptr_t *)db->db.db_data)[id % CHILDREN];
	rw_exit(&db->db_rwlock);
	return (bp);
}

/*
 * Others hold such a dbuf only for a moment, because the caller has the range
 * lock. But the dbuf of a record holds that of its parent.
 */
void
forget_dbuf(cask_vol *v, int level, uint64_t id)
{
	dmu_buf_impl_t *db;

	while ((db = dbuf_find(v->os, DATA_OBJ, level, id, NULL)) != NULL) {
		if (zfs_refcount_is_zero(&db->db_holds)) {
			dbuf_destroy(db);
			continue;
		}
		mutex_exit(&db->db_mtx);
		for (int i = 0; level > 0 && i < CHILDREN; i++)
			forget_dbuf(v, level - 1, id * CHILDREN + i);
		(void) sched_yield();
	}
}

/* Give the volume all levels that its size needs, and one above the parents. */
static int
add_levels(cask_vol *v)
{
	dnode_t *dn = v->dn;
	int levels = 3;

	for (uint64_t n = dn->dn_nblkptr * CHILDREN * CHILDREN;
	    n < v->size / v->block_size; n *= CHILDREN)
		levels++;
	if (dn->dn_nlevels >= levels)
		return (0);
	dmu_tx_t *tx = dmu_tx_create(v->os);
	dmu_tx_hold_write_by_dnode(tx, dn, 0, v->block_size);
	int e = tx_assign(v, tx, 1);
	if (e != 0)
		return (e);
	e = dnode_set_nlevels(dn, levels, tx);
	dmu_tx_commit(tx);
	return (e);
}

int
tree_settle(cask_vol *v)
{
	if (v->settled)
		return (0);
	int e = add_levels(v);
	if (e == 0)
		e = wait_stable(v, dmu_objset_pool(v->os)->dp_tx.tx_open_txg);
	v->settled = e == 0;
	return (e);
}
