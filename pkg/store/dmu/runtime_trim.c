//go:build cgo && linux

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
	const vdev_t *vd;
	metaslab_t *ms;
	uint64_t small;		/* ranges that may still go */
} trim_t;

static void
punch(void *arg, uint64_t start, uint64_t len)
{
	trim_t *t = arg;

	if (len < TRIM_MIN)
		return;
	if (len < TRIM_LARGE && t->small == 0) {
		mutex_enter(&t->ms->ms_lock);
		range_tree_add(t->ms->ms_trim, start, len);
		mutex_exit(&t->ms->ms_lock);
		return;
	}
	t->small -= len < TRIM_LARGE;
	extent_punch(t->vd->vdev_tsd, VDEV_LABEL_START_SIZE + start, len);
}

static int
has_freed(metaslab_t *ms)
{
	mutex_enter(&ms->ms_lock);
	int has = ms->ms_sm != NULL && !range_tree_is_empty(ms->ms_trim);
	mutex_exit(&ms->ms_lock);
	return (has);
}

/*
 * ZFS allocates nothing in a disabled metaslab, so nothing is written to the
 * holes while they are punched. There is no need to wait for a TXG.
 */
static void
trim(vdev_t *vd, metaslab_t *ms, uint64_t small)
{
	range_tree_t *freed = range_tree_create(NULL, RANGE_SEG64, NULL, 0, 0);

	metaslab_disable(ms);
	mutex_enter(&ms->ms_lock);
	range_tree_swap(&ms->ms_trim, &freed);
	mutex_exit(&ms->ms_lock);
	spa_config_enter(vd->vdev_spa, SCL_STATE, FTAG, RW_READER);
	range_tree_vacate(freed, vdev_writeable(vd) ? punch : NULL,
	    &(trim_t){ vd, ms, small });
	spa_config_exit(vd->vdev_spa, SCL_STATE, FTAG);
	range_tree_destroy(freed);
	metaslab_enable(ms, B_FALSE, B_FALSE);
}

static void
punch_any(void *arg, uint64_t start, uint64_t len)
{
	extent_punch(arg, VDEV_LABEL_START_SIZE + start, len);
}

/* What can be allocated does not include what the last TXGs have freed. */
static void
trim_all(vdev_t *vd, metaslab_t *ms)
{
	range_tree_t *all = range_tree_create(NULL, RANGE_SEG64, NULL, 0, 0);

	metaslab_disable(ms);
	mutex_enter(&ms->ms_lock);
	boolean_t unload = !ms->ms_loaded && !ms->ms_loading;
	if (metaslab_load(ms) == 0) {
		range_tree_walk(ms->ms_allocatable, range_tree_add, all);
		range_tree_vacate(ms->ms_trim, NULL, NULL);
	}
	mutex_exit(&ms->ms_lock);
	spa_config_enter(vd->vdev_spa, SCL_STATE, FTAG, RW_READER);
	range_tree_vacate(all, vdev_writeable(vd) ? punch_any : NULL,
	    vd->vdev_tsd);
	spa_config_exit(vd->vdev_spa, SCL_STATE, FTAG);
	range_tree_destroy(all);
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
trim_next(spa_t *spa, uint64_t *next, uint64_t small)
{
	vdev_t *vd = spa->spa_root_vdev->vdev_child[0];

	for (uint64_t n = vd->vdev_ms_count; n > 0; n--) {
		spa_config_enter(spa, SCL_CONFIG, FTAG, RW_READER);
		metaslab_t *ms = vd->vdev_ms[(*next)++ % vd->vdev_ms_count];
		spa_config_exit(spa, SCL_CONFIG, FTAG);
		if (small == CASK_TRIM_ALL && was_used(vd, ms)) {
			trim_all(vd, ms);
			return (1);
		}
		if (has_freed(ms)) {
			trim(vd, ms, small);
			return (1);
		}
	}
	return (0);
}
