//go:build caskzfs

/*
 * Free space goes back to the extent's file system. ZFS's own thread for this
 * waits for two TXGs for each metaslab. Under load TXGs then follow each other
 * every 30 ms, and each one writes its indirect blocks again.
 */
#include "runtime_impl.h"
#include <sys/metaslab_impl.h>
#include <sys/vdev_impl.h>
#include <sys/vdev_trim.h>

#define	TRIM_MIN	(32ULL << 10)	/* less is soon written again */
#define	TRIM_LARGE	(1ULL << 20)	/* less is a small range */

/* Keeps ZFS from starting its own thread. */
void
vdev_autotrim_restart(spa_t *spa)
{
	(void) spa;
}

typedef struct {
	vdev_t *vd;
	metaslab_t *ms;
	boolean_t all;
	uint64_t small;		/* otherwise: ranges that may still go */
	taskq_t *puncher;
	zfs_range_tree_t *ranges;
} trim_t;

static void
punch(void *arg, uint64_t start, uint64_t len)
{
	trim_t *t = arg;

	if (!t->all && len < TRIM_LARGE) {
		if (len < TRIM_MIN)
			return;
		if (t->small == 0) {
			mutex_enter(&t->ms->ms_lock);
			zfs_range_tree_add(t->ms->ms_trim, start, len);
			mutex_exit(&t->ms->ms_lock);
			return;
		}
		t->small--;
	}
	extent_punch(t->vd->vdev_tsd, VDEV_LABEL_START_SIZE + start, len);
}

static void
punch_ranges(void *arg)
{
	trim_t *t = arg;

	spa_config_enter(t->vd->vdev_spa, SCL_STATE, FTAG, RW_READER);
	zfs_range_tree_vacate(t->ranges, vdev_writeable(t->vd) ? punch : NULL,
	    t);
	spa_config_exit(t->vd->vdev_spa, SCL_STATE, FTAG);
}

static int
has_freed(metaslab_t *ms)
{
	mutex_enter(&ms->ms_lock);
	int has = ms->ms_sm != NULL && !zfs_range_tree_is_empty(ms->ms_trim);
	mutex_exit(&ms->ms_lock);
	return (has);
}

/*
 * ZFS allocates nothing in a disabled metaslab, so nothing is written to the
 * holes while they are punched. There is no need to wait for a TXG. What can be
 * allocated does not include what the last TXGs have freed.
 *
 * Loading a metaslab reads from the disk, which the puncher must not do.
 */
static void
trim(trim_t t)
{
	metaslab_t *ms = t.ms;

	t.ranges = ranges_create();
	metaslab_disable(ms);
	mutex_enter(&ms->ms_lock);
	boolean_t unload = t.all && !ms->ms_loaded && !ms->ms_loading;
	if (!t.all) {
		zfs_range_tree_swap(&ms->ms_trim, &t.ranges);
	} else if (metaslab_load(ms) == 0) {
		zfs_range_tree_walk(ms->ms_allocatable, zfs_range_tree_add,
		    t.ranges);
		zfs_range_tree_vacate(ms->ms_trim, NULL, NULL);
	}
	mutex_exit(&ms->ms_lock);
	VERIFY(taskq_dispatch(t.puncher, punch_ranges, &t, TQ_SLEEP));
	taskq_wait(t.puncher);
	zfs_range_tree_destroy(t.ranges);
	metaslab_enable(ms, B_FALSE, unload);
}

/* The log's metaslab keeps its blocks: see log_rewind. */
static int
was_used(const vdev_t *vd, metaslab_t *ms)
{
	mutex_enter(&ms->ms_lock);
	int used = ms->ms_sm != NULL && ms->ms_group != vd->vdev_log_mg;
	mutex_exit(&ms->ms_lock);
	return (used);
}

/* Returns whether there was a metaslab to trim. */
int
trim_next(spa_t *spa, taskq_t *puncher, uint64_t *next, uint64_t small)
{
	vdev_t *vd = spa->spa_root_vdev->vdev_child[0];

	for (uint64_t n = vd->vdev_ms_count; n > 0; n--) {
		spa_config_enter(spa, SCL_CONFIG, FTAG, RW_READER);
		metaslab_t *ms = vd->vdev_ms[(*next)++ % vd->vdev_ms_count];
		spa_config_exit(spa, SCL_CONFIG, FTAG);
		boolean_t all = small == CASK_TRIM_ALL && was_used(vd, ms);
		if (all || has_freed(ms)) {
			trim((trim_t){ vd, ms, all, small, puncher });
			return (1);
		}
	}
	return (0);
}
