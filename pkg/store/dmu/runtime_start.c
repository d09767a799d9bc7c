//go:build cgo && linux

/* How libzpool starts, with its settings, and how it gives memory back. */
#include "runtime_impl.h"
#include <sys/arc_impl.h>
#include <jemalloc/jemalloc.h>

extern kmem_cache_t *zio_buf_cache[], *zio_data_buf_cache[];
extern int spa_asize_inflation;
extern int zfs_flags;
extern int zfs_abd_scatter_enabled;
extern unsigned long zfs_dirty_data_max;
extern unsigned long zfs_wrlog_data_max;
extern unsigned int zfetch_max_distance;
extern uint32_t zfs_vdev_async_write_max_active;
extern uint32_t zfs_vdev_sync_read_max_active;
extern int zfs_vdev_aggregation_limit_non_rotating;
extern int dbuf_cache_shift;
extern int zio_dva_throttle_enabled;
extern int zil_nocacheflush;
extern int zfs_commit_timeout_pct;
extern int zfs_embedded_slog_min_ms;
extern int zfs_scan_legacy;
extern unsigned long zfs_log_sm_blksz;
extern int zfs_metaslab_sm_blksz_with_log;

/*
 * One arena: what one thread frees, all others can use. Free memory goes back
 * to the kernel after a second, when the next TXG has not used it. Zios,
 * records and blocks come from slabs of 32 KiB: without them jemalloc finds,
 * splits and joins a run of pages for each block of 8 KiB. Larger slabs, and
 * larger caches of threads, stay with an idle store.
 */
const char *malloc_conf = "narenas:1,dirty_decay_ms:1000,muzzy_decay_ms:0,"
    "slab_sizes:1024-8192:8,tcache_nslots_small_min:8,"
    "tcache_nslots_small_max:20,tcache_nslots_large:4";

static pthread_once_t once = PTHREAD_ONCE_INIT;
static uint64_t first_hostid;
static int io_engine, io_why;

#ifdef CASK_ZFS_RELEASE
extern const int cask_zfs_release;	/* fails to link with another ZFS */
#else
static const int cask_zfs_release = 1;
#endif

static void
tune_memory(void)
{
	zfs_abd_scatter_enabled = 0;	/* a block's data is in one piece */
	/*
	 * Do not allow a longer distance: with a small ARC, readers then wait
	 * more than 20 seconds for memory (arc_wait_for_eviction).
	 */
	zfetch_max_distance = 1 << 20;
	/* an eighth of the ARC, which holds indirect blocks at half the size */
	dbuf_cache_shift = 3;
	/* a scrub reads blocks as it finds them: sorting them takes memory */
	zfs_scan_legacy = 1;
}

static void
tune_io(void)
{
	/*
	 * What a write may take of the pool: of 4 KiB, a record and an indirect
	 * block of 8 KiB, and two copies of the one above. ZFS assumes 24
	 * times, for three copies on raidz. TXGs would then get too small in a
	 * pool that is nearly full.
	 */
	spa_asize_inflation = 8;
	/* more than Go's readers, so that none waits for another */
	zfs_vdev_sync_read_max_active = 32;
	/* few, large writes: blocks are allocated one after the other */
	zfs_vdev_async_write_max_active = 3;
	zfs_vdev_aggregation_limit_non_rotating = 1 << 20;
	/* it spreads writes over many disks, with a hand-off for each */
	zio_dva_throttle_enabled = 0;
	/* cask_flush flushes the file, once for all that wait */
	zil_nocacheflush = 1;
	/* a flush does not wait for others to join it: Go gathers them */
	zfs_commit_timeout_pct = 1;
	/* not 128 KiB: each TXG compresses a block of each of them */
	zfs_log_sm_blksz = zfs_metaslab_sm_blksz_with_log = 16 << 10;
	/* the log has its own metaslab from 17 metaslabs on, not 65 */
	zfs_embedded_slog_min_ms = 16;
}

/*
 * In user space ZFS describes a cache for each multiple of 512 bytes up to 16
 * MiB, which takes 3 MB. Above the largest record, sizes can share one.
 */
static void
share_buffer_caches(void)
{
	const size_t step = SPA_OLD_MAXBLOCKSIZE >> SPA_MINBLOCKSHIFT;
	const size_t end = SPA_MAXBLOCKSIZE >> SPA_MINBLOCKSHIFT;
	const size_t align = zio_buf_cache[step]->cache_align;

	/* all of them: one that stayed would keep its slab in memory */
	for (size_t c = step; c < end; c++) {
		if (zio_data_buf_cache[c] != zio_buf_cache[c])
			kmem_cache_destroy(zio_data_buf_cache[c]);
		kmem_cache_destroy(zio_buf_cache[c]);
	}
	for (size_t first = step; first < end; first += step) {
		kmem_cache_t *shared = kmem_cache_create("zio_buf_shared",
		    (first + step) << SPA_MINBLOCKSHIFT, align, NULL, NULL,
		    NULL, NULL, NULL, KMC_NODEBUG);
		for (size_t c = first; c < first + step; c++)
			zio_buf_cache[c] = zio_data_buf_cache[c] = shared;
	}
}

static void
start(void)
{
	char id[32];

	VERIFY(cask_zfs_release);
	(void) snprintf(id, sizeof (id), "0x%llx", (u_longlong_t)first_hostid);
	(void) setenv("ZFS_HOSTID", id, 1);
	spa_config_path = "/nonexistent/zpool.cache";
	zfs_flags = 0;	/* no debug messages and checks */
	tune_memory();
	tune_io();
	alloc_init();
	io_engine = io_select(io_engine, &io_why);
	kernel_init(SPA_MODE_READ | SPA_MODE_WRITE);
	share_buffer_caches();
}

/* ZFS's tunables take no less than 64 MiB, for blocks of 16 MiB. */
static void
bound_cache(uint64_t bytes)
{
	arc_c = arc_c_min = arc_c_max = bytes;
	arc_p = bytes / 2;
	/* indirect blocks go last: each one saves a read for many records */
	ARCSTAT(arcstat_meta_limit) = bytes;
	ARCSTAT(arcstat_meta_min) = bytes / 4 * 3;
}

int
cask_init(uint64_t arc_max, uint64_t dirty_max, uint64_t hostid, int *engine,
    int *why)
{
	if (io_engine == IO_AUTO)
		io_engine = *engine;
	first_hostid = hostid;
	cache_bytes = arc_max;
	/*
	 * ZFS closes a TXG at a fifth of this. Do not let TXGs get much larger:
	 * writes wait for them (with 24 instead of 10 MB the 99th percentile of
	 * queued writes is three times as long).
	 */
	zfs_dirty_data_max = dirty_max;
	zfs_wrlog_data_max = dirty_max;
	(void) pthread_once(&once, start);
	bound_cache(arc_max);
	*engine = io_engine;
	*why = io_why;
	return (0);
}

void
memory_give_back(spa_t *spa)
{
	char all[32];

	arc_flush(spa, B_FALSE);
	(void) snprintf(all, sizeof (all), "arena.%d.purge",
	    MALLCTL_ARENAS_ALL);
	(void) mallctl(all, NULL, NULL, NULL, 0);
}
