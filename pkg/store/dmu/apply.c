//go:build caskzfs

/* Operations. Each one changes content and mark in one transaction. */
#include "volume.h"

/*
 * Data in one transaction, unless a single operation has more. A long
 * transaction delays the end of its TXG.
 */
#define	TX_BYTES	(1ULL << 20)

/* Zeroes without a Seq count as a change, also where they meet a hole. */
static void
trace_zeroes(cask_vol *v, const op_t *op, dmu_tx_t *tx)
{
	uint64_t bs = v->block_size, end = op->off + op->len;

	for (uint64_t n, off = op->off; off < end; off += n) {
		n = MIN(align_down(off, bs) + bs, end) - off;
		if (all_zero(data_of(op) + (off - op->off), n))
			ghost_add(v, off, n, tx);
	}
}

static void
write_one(cask_vol *v, const op_t *op, int zeroes, dmu_tx_t *tx)
{
	const char *data = data_of(op);

	if (op->len > 0) {
		zfs_locked_range_t *lr = zfs_rangelock_enter(&v->ranges,
		    op->off, op->len, RL_WRITER);
		dmu_write_by_dnode(v->dn, op->off, op->len, data, tx,
		    DMU_READ_PREFETCH);
		zfs_rangelock_exit(lr);
	}
	mark_advance(v, op->seq, 0, 0, tx);
	ghost_write(v, op->off, op->len, data, tx);
	if (zeroes && op->seq == 0)
		trace_zeroes(v, op, tx);
	if (zeroes)
		region_set(v, op->off, op->len, tx);
	log_write(v, op, tx);
}

int
apply_writes(cask_vol *v, const op_t *ops, uint64_t n, int may_block)
{
	uint64_t zeroes = 0;	/* a bit for each op */
	partial_t held;

	_Static_assert(TX_OPS <= 64, "a bit for each");
	for (uint64_t i = 0; i < n; i++) {
		int bad = check_parents(v, ops[i].off, ops[i].len);
		if (bad != 0)
			return (bad);
	}
	dmu_tx_t *tx = dmu_tx_create(v->os);
	hold_partial(v, ops, n, &held);
	if (n == 1)
		io_stay();
	for (uint64_t i = 0; i < n; i++) {
		const op_t *op = &ops[i];
		if (op->len == 0)
			continue;
		dmu_tx_hold_write_by_dnode(tx, v->dn, op->off, op->len);
		if (has_zero_piece(v, op->off, op->len, data_of(op))) {
			zeroes |= 1ULL << i;
			region_hold(v, op->off, op->len, tx);
		}
	}
	dmu_tx_hold_write_by_dnode(tx, v->mark_dn, 0, MARK_BYTES);
	if (n == 1)
		io_leave();
	int e = tx_assign(v, tx, may_block);
	for (uint64_t i = 0; e == 0 && i < n; i++)
		write_one(v, &ops[i], (zeroes >> i) & 1, tx);
	if (e == 0)
		dmu_tx_commit(tx);
	release_partial(&held);
	return (e);
}

/* How many of the n operations go into one transaction. */
static uint64_t
run_length(const op_t *ops, uint64_t n)
{
	uint64_t i, bytes = 0;

	for (i = 0; i < n && i < TX_OPS && ops[i].kind == CASK_OP_WRITE; i++) {
		bytes += ops[i].len;
		if (i > 0 && bytes > TX_BYTES)
			break;
	}
	return (i);
}

/*
 * Operations that move the mark without changing content, and may change the
 * size. The log has no record of them, so this waits for the TXG.
 */
static int
apply_stable(cask_vol *v, const op_t *op, int may_block)
{
	uint64_t size = op->off + op->len;

	if (!may_block)
		return (EAGAIN);
	dmu_tx_t *tx = dmu_tx_create(v->os);
	dmu_tx_hold_write_by_dnode(tx, v->mark_dn, 0, MARK_BYTES);
	size_hold(v, size, tx);
	int e = tx_assign(v, tx, may_block);
	if (e != 0)
		return (e);
	uint64_t txg = dmu_tx_get_txg(tx);
	size_set(v, size, tx);
	if (op->kind == CASK_OP_REBASE)
		mark_rebase(v, op->seq, op->base, tx);
	else
		mark_advance(v, op->seq, 0, 0, tx);
	dmu_tx_commit(tx);
	return (wait_stable(v, txg));
}

int
cask_apply(cask_vol *v, const uint64_t *words, uint64_t n, uint64_t *done,
    int may_block)
{
	const op_t *ops = (const op_t *)words;
	int e = 0;

	*done = 0;
	v->settled = 0;
	while (e == 0 && *done < n) {
		const op_t *op = &ops[*done];
		uint64_t count = 1;
		switch (op->kind) {
		case CASK_OP_WRITE:
			count = run_length(op, n - *done);
			e = apply_writes(v, op, count, may_block);
			break;
		case CASK_OP_UNMAP:
			e = apply_unmap(v, op, may_block);
			break;
		case CASK_OP_REBASE:
		case CASK_OP_RESIZE:
			e = apply_stable(v, op, may_block);
			break;
		default:
			e = EINVAL;
		}
		if (e == 0)
			*done += count;
	}
	return (e);
}
