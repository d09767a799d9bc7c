//go:build caskzfs

/*
 * Records of the intent log: with them an operation survives a crash before its
 * TXG is on the disk. replay.c reads them.
 *
 * A write is one or more TX_WRITE records with its data. In memory, a record
 * may refer to the caller's data (log_fetch). The last record has the Seq in
 * lr_flags. Earlier pieces have LR_MORE there. An unmap is one TX_TRUNCATE
 * record, with the Seq in a word behind it.
 *
 * ZFS adds LR_WRITE_CONT to the later pieces of a record that it splits. Keep
 * that off the disk: older replicas would take it for a part of the Seq.
 */
#include "volume.h"

/* A record of a write or of a piece of it, with room for that much data. */
static itx_t *
record(cask_vol *v, uint64_t off, uint64_t len, uint64_t tag, uint64_t room)
{
	itx_t *itx = zil_itx_create(TX_WRITE, sizeof (lr_write_t) + room);
	lr_write_t *lr = (lr_write_t *)&itx->itx_lr;

	lr->lr_foid = DATA_OBJ;
	lr->lr_offset = off;
	lr->lr_length = len;
	lr->lr_flags = tag;
	BP_ZERO(&lr->lr_blkptr);
	itx->itx_wr_state = room > 0 ? WR_COPIED : WR_NEED_COPY;
	itx->itx_private = v;
	itx->itx_sync = B_TRUE;	/* one list keeps the order of the operations */
	return (itx);
}

static void
log_piece(cask_vol *v, uint64_t off, uint64_t len, const char *data,
    uint64_t tag, dmu_tx_t *tx)
{
	itx_t *itx = record(v, off, len, tag, len);

	memcpy((lr_write_t *)&itx->itx_lr + 1, data, len);
	zil_itx_assign(v->zil, itx, tx);
}

/*
 * Data that records referred to, and that the caller may change again. This
 * list is for all volumes: the last data is released after its volume was
 * closed.
 */
static ended_list_t let_go;

static void
put_let_go(void *arg, int error)
{
	(void) error;
	(void) ended_put(&let_go, arg);
}

uint64_t
cask_let_go(uint64_t *numbers, uint64_t max)
{
	uint64_t n = 0;
	ended_t *e;

	for (; n < max && (e = ended_take(&let_go)) != NULL; n++) {
		numbers[n] = e->number;
		free(e);
	}
	return (n);
}

/* What a record in memory has in place of its lr_blkptr. */
typedef struct {
	const char *data;
	uint64_t off;	/* of data in the volume */
	uint64_t seq;
} from_t;

_Static_assert(sizeof (from_t) <= sizeof (blkptr_t), "fits");

/*
 * ZFS writes a record, or as much of it as fits into a block of the log. lr
 * says which part.
 */
int
log_fetch(void *arg, uint64_t arg2, lr_write_t *lr, char *buf, struct lwb *lwb,
    zio_t *zio)
{
	const from_t *from = (const from_t *)&lr->lr_blkptr;

	(void) arg, (void) arg2, (void) lwb, (void) zio;
	memcpy(buf, from->data + (lr->lr_offset - from->off), lr->lr_length);
	lr->lr_flags = lr->lr_flags & LR_WRITE_MORE ? LR_MORE : from->seq;
	BP_ZERO(&lr->lr_blkptr);
	return (0);
}

/* A record that refers to op's data. */
static void
log_reference(cask_vol *v, const op_t *op, dmu_tx_t *tx)
{
	itx_t *itx = record(v, op->off, op->len, 0, 0);
	from_t *from = (from_t *)&((lr_write_t *)&itx->itx_lr)->lr_blkptr;
	ended_t *stay = malloc(sizeof (*stay));

	VERIFY3P(stay, !=, NULL);
	stay->number = op->number;
	from->data = data_of(op);
	from->off = op->off;
	from->seq = op->seq;
	itx->itx_callback = put_let_go;
	itx->itx_callback_data = stay;
	zil_itx_assign(v->zil, itx, tx);
}

/*
 * During a replay nothing is logged, and tx notes in the log's header that its
 * record is done. With LR_NONE, the header stays as it is.
 */
static int
is_replaying(cask_vol *v, dmu_tx_t *tx)
{
	if (v->zil->zl_replay && v->zil->zl_replaying_seq == LR_NONE)
		return (1);
	return (zil_replaying(v->zil, tx));
}

void
log_write(cask_vol *v, const op_t *op, dmu_tx_t *tx)
{
	uint64_t off = op->off, len = op->len;
	const char *data = data_of(op);

	if (len == 0) {
		log_unmap(v, off, 0, op->seq, tx);
		return;
	}
	if (is_replaying(v, tx))
		return;
	dsl_pool_wrlog_count(dmu_objset_pool(v->os), len, dmu_tx_get_txg(tx));
	if (op->number != 0) {
		log_reference(v, op, tx);
		return;
	}
	while (len > v->max_record) {
		log_piece(v, off, v->max_record, data, LR_MORE, tx);
		off += v->max_record;
		data += v->max_record;
		len -= v->max_record;
	}
	log_piece(v, off, len, data, op->seq, tx);
}

void
log_unmap(cask_vol *v, uint64_t off, uint64_t len, uint64_t seq, dmu_tx_t *tx)
{
	if (is_replaying(v, tx))
		return;
	itx_t *itx = zil_itx_create(TX_TRUNCATE, sizeof (lr_unmap_t));
	lr_unmap_t *lr = (lr_unmap_t *)&itx->itx_lr;
	lr->lr.lr_foid = DATA_OBJ;
	lr->lr.lr_offset = off;
	lr->lr.lr_length = len;
	lr->seq = seq;
	itx->itx_private = v;
	itx->itx_sync = B_TRUE;
	zil_itx_assign(v->zil, itx, tx);
}

