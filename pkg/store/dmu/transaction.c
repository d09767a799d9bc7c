//go:build caskzfs

/* Transactions get a TXG, and are stable once that is on the disk. */
#include "volume.h"

int
tx_assign(cask_vol *v, dmu_tx_t *tx, int may_block)
{
	uint64_t how = DMU_TX_NOWAIT;
	int e;

	while ((e = dmu_tx_assign(tx, how)) == ERESTART) {
		if (!may_block || spa_suspended(v->spa))
			break;
		dmu_tx_wait(tx);
		how = DMU_TX_NOWAIT | DMU_TX_NOTHROTTLE;
	}
	if (e == 0)
		return (0);
	/* ZFS says EIO for each failed read, which here means a bad sector */
	if (tx->tx_err != 0)
		e = tx->tx_err;
	dmu_tx_abort(tx);
	if (spa_suspended(v->spa))
		return (CASK_SUSPENDED);
	return (e == ERESTART ? EAGAIN : e);
}

/* ZFS does not pass on errors of flushes: look for them here. */
int
wait_stable(cask_vol *v, uint64_t txg)
{
	if (spa_suspended(v->spa))
		return (CASK_SUSPENDED);
	txg_wait_synced(dmu_objset_pool(v->os), txg);
	return (file_flush_error(v->path));
}

uint64_t
available(cask_vol *v)
{
	uint64_t referenced, bytes, objects, free_objects;

	dmu_objset_space(v->os, &referenced, &bytes, &objects, &free_objects);
	return (bytes);
}
