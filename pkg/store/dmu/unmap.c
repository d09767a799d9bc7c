//go:build caskzfs

/* Operations that free a range. */
#include "volume.h"

/* More is freed in several transactions: one has to fit into a TXG. */
#define	FREE_AT_ONCE	(64ULL << 20)

/* Longer frees first look where there is data. That has to wait for a TXG. */
#define	STEPS_MAX	64

/*
 * How much of the op's range can have blocks. ZFS aborts the process when it
 * has to free beyond the last block that was ever written.
 */
static uint64_t
allocated_len(cask_vol *v, const op_t *op)
{
	uint64_t end = (v->dn->dn_maxblkid + 1) * v->block_size;

	return (op->off >= end ? 0 : MIN(op->len, end - op->off));
}

/*
 * How much to free at once: at most what one level-2 indirect block maps.
 *
 * Do not give ZFS more. It looks for the level-1 blocks to write again, and
 * stops too early at a level-2 block whose children were all freed in a TXG
 * that is not synced (dnode_next_offset). Then it finds blocks that it has not
 * freed, and aborts the process (free_children).
 */
static uint64_t
free_step(cask_vol *v, uint64_t off, uint64_t end)
{
	uint64_t span = v->block_size <<
	    (2 * (v->dn->dn_indblkshift - SPA_BLKPTRSHIFT));

	return (MIN(end, off - off % span + span) - off);
}

static void
free_in(cask_vol *v, uint64_t off, uint64_t len, dmu_tx_t *tx)
{
	for (uint64_t n, end = off + len; off < end; off += n) {
		n = free_step(v, off, end);
		VERIFY0(dmu_free_range(v->os, DATA_OBJ, off, n, tx));
	}
}

static void
check_edge(cask_vol *v, uint64_t blkid, void *arg)
{
	int *e = arg;
	char byte;

	if (*e == 0)
		*e = read_blocks(v->dn, blkid * v->block_size, 1, &byte);
}

/*
 * For a large unmap, the first transaction moves the mark and notes the range
 * in the mark record. finish_free does the rest, if need be after a crash. The
 * next change of the mark record removes the note. An unreadable block at the
 * ends would stop finish_free, so this looks at them first.
 */
static int
unmap_locked(cask_vol *v, const op_t *op, int may_block)
{
	uint64_t len = allocated_len(v, op);
	boolean_t large = len > FREE_AT_ONCE;
	int e = 0;

	if (large)
		each_partial(v, op, 1, check_edge, &e);
	if (e != 0)
		return (e);
	dmu_tx_t *tx = dmu_tx_create(v->os);
	dmu_tx_mark_netfree(tx);
	if (!large && len > 0)
		dmu_tx_hold_free_by_dnode(tx, v->dn, op->off, len);
	region_hold(v, op->off, op->len, tx);
	dmu_tx_hold_write_by_dnode(tx, v->mark_dn, 0, MARK_BYTES);
	e = tx_assign(v, tx, may_block);
	if (e != 0)
		return (e);
	if (!large)
		free_in(v, op->off, len, tx);
	mark_advance(v, op->seq, op->off, large ? len : 0, tx);
	if (op->seq == 0 && op->len > 0)
		ghost_add(v, op->off, op->len, tx);
	else
		ghost_unmap(v, op->off, op->len, tx);
	region_set(v, op->off, op->len, tx);
	log_unmap(v, op->off, op->len, op->seq, tx);
	dmu_tx_commit(tx);
	return (large ? finish_free(v) : 0);
}

int
apply_unmap(cask_vol *v, const op_t *op, int may_block)
{
	if (op->len > FREE_AT_ONCE && !may_block)
		return (EAGAIN);
	if (op->len == 0)
		return (unmap_locked(v, op, may_block));
	zfs_locked_range_t *lr = zfs_rangelock_enter(&v->ranges, op->off,
	    op->len, RL_WRITER);
	int e = unmap_locked(v, op, may_block);
	zfs_rangelock_exit(lr);
	return (e);
}

int
finish_free(cask_vol *v)
{
	mark_t *m = mark_of(v);

	uint64_t off = m->free_off, end = off + m->free_len, n;
	int skip = m->free_len > STEPS_MAX * free_step(v, 0, UINT64_MAX);
	int e = 0;

	/* dnode_next_offset looks at the disk: everything has to be there */
	if (skip)
		txg_wait_synced(dmu_objset_pool(v->os), 0);
	for (; off < end && e == 0; off += n) {
		if (skip)
			e = dnode_next_offset(v->dn, 0, &off, 1, 1, 0);
		if (e == ESRCH || off >= end)
			return (0);
		n = free_step(v, off, end);
		if (e == 0)
			e = dmu_free_long_range(v->os, DATA_OBJ, off, n);
	}
	return (e);
}
