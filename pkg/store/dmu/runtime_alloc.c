//go:build caskzfs

/*
 * Where ZFS puts blocks within a metaslab: into the longest free run, one after
 * the other until it is full. ZFS itself fills each hole that it comes to. In a
 * volume that is written at random, the holes have a record or two, and each
 * would be a write of its own to the disk. The format of free space does not
 * change.
 */
#include "runtime_impl.h"
#include <sys/metaslab_impl.h>
#include <sys/vdev_impl.h>

/* Each TXG compresses a block of each space map that it changes. */
#define	SPACE_MAP_BLOCK	(16 << 10)

/*
 * Called with ms_lock held. Returns -1 when no free run is large enough. Only
 * the log and gang blocks would take more than size.
 */
static uint64_t
alloc_in_run(metaslab_t *ms, uint64_t size, uint64_t most, uint64_t *taken)
{
	uint64_t *at = &ms->ms_lbas[0], *end = &ms->ms_lbas[1];

	if (most > size && metaslab_largest_allocatable(ms) >= most)
		size = most;
	if (*at + size > *end ||
	    !zfs_range_tree_contains(ms->ms_allocatable, *at, size)) {
		if (metaslab_largest_allocatable(ms) < size)
			return (-1ULL);
		zfs_range_seg_t *run =
		    zfs_btree_last(&ms->ms_allocatable_by_size, NULL);
		*at = zfs_rs_get_start(run, ms->ms_allocatable);
		*end = zfs_rs_get_end(run, ms->ms_allocatable);
	}
	uint64_t off = *at;
	*at += size;
	*taken = size;
	return (off);
}

extern int zfs_metaslab_sm_blksz_with_log;

/* The log's own metaslab has another class: see log_rewind. */
void
spa_activate_os(spa_t *spa)
{
	static const metaslab_ops_t in_runs = { "runs", alloc_in_run };

	spa_normal_class(spa)->mc_ops = &in_runs;
	/* the linker does not see the call in space_map_truncate */
	zfs_metaslab_sm_blksz_with_log = SPACE_MAP_BLOCK;
}

uint64_t __real_space_map_alloc(objset_t *os, int block_size, dmu_tx_t *tx);

/* The log's space maps have a constant size, so the linker sends ZFS here. */
uint64_t
__wrap_space_map_alloc(objset_t *os, int block_size, dmu_tx_t *tx)
{
	return (__real_space_map_alloc(os, MIN(block_size, SPACE_MAP_BLOCK),
	    tx));
}

/*
 * ZFS would go round in the whole metaslab of the log, and come to holes in the
 * extent's file. For each hole, a flush waits for the file system's journal.
 */
void
log_rewind(spa_t *spa, uint64_t *rewound)
{
	uint64_t txg = spa_last_synced_txg(spa);
	metaslab_group_t *mg = spa->spa_root_vdev->vdev_child[0]->vdev_log_mg;

	if (__atomic_exchange_n(rewound, txg, __ATOMIC_RELAXED) == txg)
		return;
	mutex_enter(&mg->mg_lock);
	metaslab_t *ms = avl_first(&mg->mg_metaslab_tree);
	mutex_exit(&mg->mg_lock);
	if (ms == NULL)		/* in a small extent the log has no metaslab */
		return;
	mutex_enter(&ms->ms_lock);
	memset(ms->ms_lbas, 0, sizeof (ms->ms_lbas));
	mutex_exit(&ms->ms_lock);
}
