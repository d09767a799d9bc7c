//go:build caskzfs

/*
 * The replay of the intent log when a volume is opened. log.c describes the
 * records. Those of a stock zvol, which may have written to the volume, are
 * replayed, too.
 */
#include "volume.h"

#define	MAX_PIECES	(16ULL << 20)	/* twice the largest write */

/* Keep a piece until the last one of its write is there. */
static int
keep_piece(cask_vol *v, const lr_write_t *lr)
{
	uint64_t len = lr->lr_length;

	if (v->pieces_len == 0)
		v->pieces_off = lr->lr_offset;
	if (v->pieces_off + v->pieces_len != lr->lr_offset ||
	    v->pieces_len + len > MAX_PIECES)
		return (EINVAL);
	char *p = realloc(v->pieces, v->pieces_len + len);
	if (p == NULL)
		return (ENOMEM);
	memcpy(p + v->pieces_len, lr + 1, len);
	v->pieces = p;
	v->pieces_len += len;
	return (0);
}

static void
drop_pieces(cask_vol *v)
{
	free(v->pieces);
	v->pieces = NULL;
	v->pieces_len = 0;
}

static int
is_damage(int e)
{
	return (e == ECKSUM || e == EIO);
}

/*
 * ZFS also says EIO for some reads that fail because of the whole disk. What
 * they were to read may be there again later.
 */
static int
may_give_up(cask_vol *v, int e)
{
	return (v->accept_loss && is_damage(e) && cask_io_error(v->path) == 0);
}

static int
try_op(cask_vol *v, op_t *op)
{
	return (op->kind == CASK_OP_WRITE ?
	    apply_writes(v, op, 1, 1) : apply_unmap(v, op, 1));
}

/*
 * Each change notes in the log's header that its record is done
 * (is_replaying). What lost_below changes comes before the operation, and must
 * note no record: the one before may be a piece of the same write.
 */
static int
replay_piece(cask_vol *v, op_t *op)
{
	int e = try_op(v, op);

	if (is_damage(e)) {
		uint64_t record = v->zil->zl_replaying_seq;
		v->zil->zl_replaying_seq = LR_NONE;
		e = lost_below(v, op);
		v->zil->zl_replaying_seq = record;
		if (e == 0)
			e = try_op(v, op);
	}
	if (e == 0)
		lost_written(v, op);
	return (e);
}

/*
 * The longest piece of op from off on whose indirect blocks are all readable,
 * or all unreadable.
 */
static op_t
next_piece(cask_vol *v, const op_t *op, uint64_t off, int *bad)
{
	uint64_t span = CHILDREN * v->block_size, end = op->off + op->len;
	uint64_t to = align_down(off, span) + span;
	op_t piece = { .kind = op->kind, .off = off };

	*bad = check_parents(v, off, 1) != 0;
	while (to < end && (check_parents(v, to, 1) != 0) == *bad)
		to += span;
	piece.len = MIN(to, end) - off;
	if (op->kind == CASK_OP_WRITE)
		piece.data = op->data + (off - op->off);
	return (piece);
}

/*
 * ZFS can change nothing below an unreadable indirect block. Apply the rest of
 * op, and note all below that block as lost. The mark moves last.
 */
static int
replay_around_damage(cask_vol *v, const op_t *op)
{
	uint64_t span = CHILDREN * v->block_size;
	uint64_t record = v->zil->zl_replaying_seq;
	op_t mark = { .kind = CASK_OP_WRITE, .seq = op->seq };
	int e = 0, bad;

	v->zil->zl_replaying_seq = LR_NONE;
	for (uint64_t off = op->off; e == 0 && off < op->off + op->len; ) {
		op_t piece = next_piece(v, op, off, &bad);
		uint64_t from = align_down(off, span);
		off += piece.len;
		if (!bad)
			e = replay_piece(v, &piece);
		else if (may_give_up(v, EIO))
			lost_add(v, from, MIN(P2ROUNDUP(off, span), v->size) - from);
		else
			e = EIO;
	}
	v->zil->zl_replaying_seq = record;
	if (e == 0)
		e = lost_note(v);
	return (e != 0 ? e : try_op(v, &mark));
}

static int
replay_op(cask_vol *v, op_t *op)
{
	if (v->accept_loss && check_parents(v, op->off, op->len) != 0)
		return (replay_around_damage(v, op));
	return (replay_piece(v, op));
}

int
replay_free(cask_vol *v)
{
	op_t op = { .kind = CASK_OP_UNMAP, .off = mark_of(v)->free_off,
	    .len = mark_of(v)->free_len };
	int e = finish_free(v);

	if (!may_give_up(v, e))
		return (e);
	v->zil->zl_replay = B_TRUE;	/* nothing is logged */
	e = replay_around_damage(v, &op);
	txg_wait_synced(dmu_objset_pool(v->os), 0);
	v->zil->zl_replay = B_FALSE;
	return (e);
}

/* A record of a stock zvol that only refers to the block with the data. */
static int
replay_foreign_write(cask_vol *v, const lr_write_t *lr)
{
	const blkptr_t *bp = &lr->lr_blkptr;
	uint64_t bs = BP_GET_LSIZE(bp);
	op_t op = { .kind = CASK_OP_WRITE, .off = lr->lr_offset,
	    .len = lr->lr_length };
	arc_flags_t flags = ARC_FLAG_WAIT;
	arc_buf_t *buf = NULL;
	zbookmark_phys_t zb;

	if (op.len < bs) {
		op.off -= op.off % bs;
		op.len = bs;
	}
	if (BP_IS_HOLE(bp)) {	/* zeroes */
		op.kind = CASK_OP_UNMAP;
		return (replay_op(v, &op));
	}
	if (op.len > bs)
		return (EINVAL);
	SET_BOOKMARK(&zb, dmu_objset_id(v->os), lr->lr_foid, ZB_ZIL_LEVEL,
	    lr->lr_offset / bs);
	int e = arc_read(NULL, v->spa, bp, arc_getbuf_func, &buf,
	    ZIO_PRIORITY_SYNC_READ, ZIO_FLAG_CANFAIL, &flags, &zb);
	if (e != 0)
		return (e);
	op.data = (uintptr_t)buf->b_data;
	e = replay_op(v, &op);
	arc_buf_destroy(buf, &buf);
	return (e);
}

static int
replay_write(cask_vol *v, const lr_write_t *lr)
{
	op_t op = { .kind = CASK_OP_WRITE, .off = lr->lr_offset,
	    .len = lr->lr_length, .data = (uintptr_t)(lr + 1) };
	int e = 0;

	if (lr->lr_common.lrc_reclen == sizeof (lr_write_t))
		return (replay_foreign_write(v, lr));
	if (lr->lr_flags & LR_MORE)
		return (keep_piece(v, lr));
	op.seq = lr->lr_flags & ~LR_WRITE_CONT;	/* of a stock zvol */
	if (v->pieces_len > 0) {
		e = keep_piece(v, lr);
		op.off = v->pieces_off;
		op.len = v->pieces_len;
		op.data = (uintptr_t)v->pieces;
	}
	if (e == 0)
		e = replay_op(v, &op);
	drop_pieces(v);
	return (e);
}

static int
replay_unmap(cask_vol *v, const lr_unmap_t *lr)
{
	op_t op = { .kind = CASK_OP_UNMAP, .off = lr->lr.lr_offset,
	    .len = lr->lr.lr_length };

	if (lr->lr.lr_common.lrc_reclen >= sizeof (*lr))
		op.seq = lr->seq;
	return (replay_op(v, &op));
}

static int
replay_record(zilog_t *zil, const lr_t *lr, void *arg, uint64_t claim_txg)
{
	cask_vol *v = arg;

	if (lr->lrc_seq <= zil->zl_header->zh_replay_seq ||
	    lr->lrc_txg < claim_txg)
		return (0);	/* the content has it already */
	zil->zl_replaying_seq = lr->lrc_seq;
	switch (lr->lrc_txtype) {
	case TX_WRITE:
		return (replay_write(v, (const lr_write_t *)lr));
	case TX_TRUNCATE:
		return (replay_unmap(v, (const lr_unmap_t *)lr));
	}
	return (ENOTSUP);
}

static int
replay_block(zilog_t *zil, const blkptr_t *bp, void *arg, uint64_t claim_txg)
{
	(void) zil, (void) bp, (void) arg, (void) claim_txg;
	return (0);
}

/*
 * Apply the log as far as it was claimed at import, and drop it. A write whose
 * last piece is not in the log never happened.
 *
 * Do not use zil_replay: it also drops the log when an operation has failed, or
 * when a block of the log cannot be read. The next open would then find an
 * older mark, and nothing wrong. Here the log stays, and each open fails until
 * it can be read or the loss is accepted. Content that cannot be read is no
 * reason to fail: see lost.c.
 */
int
log_replay(cask_vol *v)
{
	zilog_t *zil = v->zil;
	const zil_header_t *zh = zil->zl_header;
	dsl_pool_t *dp = dmu_objset_pool(v->os);

	if ((zh->zh_flags & ZIL_REPLAY_NEEDED) == 0) {
		zil_destroy(zil, B_TRUE);
		return (0);
	}
	if (BP_SHOULD_BYTESWAP(&zh->zh_log))
		return (ENOTSUP);	/* from the other byte order */
	txg_wait_synced(dp, 0);
	zil->zl_replay = B_TRUE;
	int e = zil_parse(zil, replay_block, replay_record, v,
	    zh->zh_claim_txg, B_TRUE);
	drop_pieces(v);
	if (zil->zl_parse_lr_seq == zh->zh_claim_lr_seq)
		e = 0;	/* the last one; the block after it may be torn */
	else if (e == 0)
		e = ECKSUM;
	if (may_give_up(v, e))
		e = 0;	/* the content stays at the record before */
	if (e == 0)
		e = lost_note(v);
	if (e == 0)
		zil_destroy(zil, B_FALSE);
	txg_wait_synced(dp, 0);
	zil->zl_replay = B_FALSE;
	return (e);
}

/* An append has the last content of a record: zeroes may hide other content. */
static int
redo_ghost(cask_vol *v, const op_t *op)
{
	dmu_tx_t *tx = dmu_tx_create(v->os);

	dmu_tx_hold_write_by_dnode(tx, v->mark_dn, 0, MARK_BYTES);
	int e = tx_assign(v, tx, 1);
	if (e != 0)
		return (e);
	mark_advance(v, 0, 0, 0, tx);
	ghost_add(v, op->off, op->len, tx);
	dmu_tx_commit(tx);
	return (0);
}

int
redo_writes(cask_vol *v, const op_t *ops, uint64_t n)
{
	int e = 0;

	for (uint64_t i = 0; e == 0 && i < n; i++) {
		op_t op = ops[i];
		e = replay_op(v, &op);
		if (e == 0 && all_zero(data_of(&op), op.len))
			e = redo_ghost(v, &op);
	}
	return (e != 0 ? e : lost_note(v));
}
