//go:build caskzfs

/*
 * What ZFS reports to an administrator: blocks that it cannot read, suspended
 * pools, disks that do not work. libzpool drops these reports.
 */
#include "runtime_impl.h"
#include <sys/fm/fs/zfs.h>
#include <sys/zio.h>

/*
 * More are counted, not listed. One deduplicated block can be so many. It takes
 * 8 MiB when it is full.
 */
#define	UNREADABLE_MAX	(256 << 10)

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static unreadable_t blocks[UNREADABLE_MAX];
static uint64_t nblocks;
static uint64_t unlisted;	/* reported, and not in blocks: it was full */

static int suspensions;		/* atomic */

static void
add(spa_t *spa, const zbookmark_phys_t *zb)
{
	unreadable_t b = { spa, zb->zb_object, zb->zb_blkid, zb->zb_level };

	(void) pthread_mutex_lock(&lock);
	if (nblocks < UNREADABLE_MAX)
		blocks[nblocks++] = b;
	else
		unlisted++;
	(void) pthread_mutex_unlock(&lock);
}

/* Keep the blocks of other pools, and those that take does not take. */
static void
take_locked(spa_t *spa, int (*take)(const unreadable_t *, void *), void *arg)
{
	uint64_t kept = 0;

	for (uint64_t i = 0; i < nblocks; i++) {
		if (blocks[i].spa != spa || !take(&blocks[i], arg))
			blocks[kept++] = blocks[i];
	}
	nblocks = kept;
}

uint64_t
unreadable_take(spa_t *spa, int (*take)(const unreadable_t *, void *),
    void *arg)
{
	(void) pthread_mutex_lock(&lock);
	uint64_t more = unlisted;
	unlisted = 0;
	take_locked(spa, take, arg);
	(void) pthread_mutex_unlock(&lock);
	return (more);
}

static int
any(const unreadable_t *b, void *arg)
{
	(void) b, (void) arg;
	return (1);
}

void
unreadable_forget(spa_t *spa)
{
	(void) pthread_mutex_lock(&lock);
	take_locked(spa, any, NULL);
	(void) pthread_mutex_unlock(&lock);
}

/* Such a read may be the comparison for a write, whose place it then names. */
static int
is_comparison(const zio_t *zio)
{
	return (zio != NULL && (zio->io_flags & ZIO_FLAG_SPECULATIVE) &&
	    zio->io_bp != NULL && BP_GET_DEDUP(zio->io_bp));
}

int
zfs_ereport_post(const char *clazz, spa_t *spa, vdev_t *vd,
    const zbookmark_phys_t *zb, zio_t *zio, uint64_t state)
{
	(void) vd, (void) state;
	if (strcmp(clazz, FM_EREPORT_ZFS_DATA) == 0 && zb != NULL &&
	    !is_comparison(zio))
		add(spa, zb);
	/* while a pool is opened, nothing else tells that it is suspended */
	if (strcmp(clazz, FM_EREPORT_ZFS_IO_FAILURE) == 0)
		(void) __atomic_add_fetch(&suspensions, 1, __ATOMIC_SEQ_CST);
	/*
	 * no label can be read or written: without this, changes would never
	 * end
	 */
	if (strcmp(clazz, FM_EREPORT_ZFS_PROBE_FAILURE) == 0 &&
	    spa_load_state(spa) == SPA_LOAD_NONE)
		zio_suspend(spa, NULL, ZIO_SUSPEND_IOERR);
	return (0);
}

int
cask_suspensions(void)
{
	return (__atomic_load_n(&suspensions, __ATOMIC_SEQ_CST));
}
