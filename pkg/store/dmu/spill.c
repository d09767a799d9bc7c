//go:build caskzfs

/*
 * A spill: records of the journal are written to new places in the pool. They
 * become a part of it with the next write-back.
 *
 * Their space belongs to a TXG. If that reached the disk without pointers to
 * them, the space would be lost. So a transaction keeps the TXG open from the
 * first spill to the write-back, and after a failure for good.
 */
#include "volume.h"
#include <sys/metaslab.h>

/*
 * It is not known yet what will change. So the hold reserves no space
 * (cask_load has seen enough), and its length is only for ZFS's assertions.
 */
static void
hold_all(dmu_tx_t *tx, uint64_t object)
{
	dmu_tx_hold_write(tx, object, 0, 0);
	((dmu_tx_hold_t *)list_tail(&tx->tx_holds))->txh_arg2 = INT64_MAX;
}

static int
begin_tx(cask_vol *v)
{
	dmu_tx_t *tx = dmu_tx_create(v->os);

	dmu_tx_mark_netfree(tx);
	dmu_tx_hold_write_by_dnode(tx, v->mark_dn, 0, MARK_BYTES);
	hold_all(tx, DATA_OBJ);
	hold_all(tx, REGION_OBJ);
	int e = tx_assign(v, tx, 1);
	if (e == 0) {
		v->spill_tx = tx;
		atomic_store_64(&v->spill_txg, dmu_tx_get_txg(tx));
	}
	return (e);
}

/* Reads find a record only when it is written. */
int
spill_records(cask_vol *v, const record_t *r, uint64_t n)
{
	int e = n > 0 ? tree_settle(v) : 0;
	writer_t w;

	if (e != 0 || (v->spill_tx == NULL && (e = begin_tx(v)) != 0))
		return (e);
	blkptr_t *bps = calloc(n + 1, sizeof (*bps));
	VERIFY3P(bps, !=, NULL);
	writer_begin(&w, v, 0, dmu_tx_get_txg(v->spill_tx));
	for (uint64_t i = 0; i < n; i++) {
		(void) writer_add(&w, r[i].blkid, r[i].data, &bps[i]);
		if (!BP_IS_HOLE(&bps[i]) && !BP_IS_EMBEDDED(&bps[i]))
			BP_SET_FILL(&bps[i], 1);
	}
	e = writer_end(&w);
	for (uint64_t i = 0; e == 0 && i < n; i++) {
		spilled_add(&v->spilled, &(spilled_t){ .blkid = r[i].blkid,
		    .bp = bps[i], .rewritten = r[i].rewritten != 0,
		    .zero = all_zero(r[i].data, v->block_size) });
	}
	free(bps);
	return (e == 0 ? 0 : spill_abandon(v));
}

int
spill_flush(cask_vol *v)
{
	int e = direct_write(v->spa, &(pieces_t){ 0 }, 1);

	return (e == 0 ? 0 : spill_abandon(v));
}

dmu_tx_t *
spill_end(cask_vol *v)
{
	dmu_tx_t *tx = v->spill_tx;

	v->spill_tx = NULL;
	atomic_store_64(&v->spill_txg, 0);
	return (tx);
}

int
spill_abandon(cask_vol *v)
{
	zio_suspend(v->spa, NULL, ZIO_SUSPEND_IOERR);
	return (CASK_SUSPENDED);
}

void
cask_journal_failed(cask_vol *v)
{
	if (atomic_load_64(&v->spill_txg) != 0)
		(void) spill_abandon(v);
}

/*
 * ZFS opens the next TXG as soon as it wants to sync this one. It counts space
 * as available that was freed in the last two TXGs, and cannot be used yet.
 */
int
cask_can_wait(cask_vol *v)
{
	metaslab_class_t *mc = spa_normal_class(v->spa);
	uint64_t txg = atomic_load_64(&v->spill_txg);
	uint64_t room = MIN(available(v),
	    metaslab_class_get_space(mc) - metaslab_class_get_alloc(mc));

	if (txg != 0 && txg != dmu_objset_pool(v->os)->dp_tx.tx_open_txg)
		return (0);
	return (room >= spilled_count(&v->spilled) * v->block_size +
	    2 * TABLE_RESERVE);
}
