//go:build caskzfs

/* How libzpool starts, with its settings, and how it gives memory back. */
#include "runtime_impl.h"
#include <sys/arc_impl.h>
#include <jemalloc/jemalloc.h>

extern int zfs_dbgmsg_enable;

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

void
set_tunable(const char *name, uint64_t value)
{
	const zfs_tunable_t *t = zfs_tunable_lookup(name);
	char text[32];

	if (t == NULL)
		panic("ZFS has no tunable %s", name);
	(void) snprintf(text, sizeof (text), "%llu", (u_longlong_t)value);
	VERIFY0(zfs_tunable_set(t, text));
}

static void
tune_memory(void)
{
	/*
	 * Do not allow a longer distance: with a small ARC, readers then wait
	 * more than 20 seconds for memory (arc_wait_for_eviction).
	 */
	set_tunable("zfetch_max_distance", 1 << 20);
	/* requests that are only near each other start no read-ahead */
	set_tunable("zfetch_max_reorder", 0);
	/* by so much the ARC may pass its bound before readers wait */
	set_tunable("zfs_max_recordsize", 8 << 20);
	set_tunable("zfs_arc_evict_threads", 1);
	/* an eighth of the ARC, which holds indirect blocks at half the size */
	set_tunable("dbuf_cache_shift", 3);
	/* each deduplicated block that a TXG frees takes memory until its end */
	set_tunable("zfs_max_async_dedup_frees", 25000);
	/* a scrub reads blocks as it finds them: sorting them takes memory */
	set_tunable("zfs_scan_legacy", 1);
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
	set_tunable("spa_asize_inflation", 8);
	/* more than Go's readers, so that none waits for another */
	set_tunable("zfs_vdev_sync_read_max_active", 32);
	/* few, large writes: blocks are allocated one after the other */
	set_tunable("zfs_vdev_async_write_max_active", 3);
	set_tunable("zfs_vdev_aggregation_limit_non_rotating", 1 << 20);
	/* it spreads writes over many disks, with a hand-off for each */
	set_tunable("zio_dva_throttle_enabled", 0);
	/* not one for each four processors of the node, each in its metaslab */
	set_tunable("spa_num_allocators", 1);
	/* a write of several records is one record of the log */
	set_tunable("zil_maxcopied", 60 << 10);
	/* cask_flush flushes the file, once for all that wait */
	set_tunable("zil_nocacheflush", 1);
	/* a flush does not wait for others to join it: Go gathers them */
	set_tunable("zfs_commit_timeout_pct", 1);
	/* the log has its own metaslab from 17 metaslabs on, not 65 */
	set_tunable("zfs_embedded_slog_min_ms", 16);
	/*
	 * Never note the times of TXGs. An export would write them, and abort
	 * the process if the pool is suspended (spa_unload_sync_time_logger).
	 */
	set_tunable("spa_note_txg_time", UINT_MAX);
	set_tunable("spa_flush_txg_time", UINT_MAX);
}

static void
start(void)
{
	char id[32];

	(void) snprintf(id, sizeof (id), "0x%llx", (u_longlong_t)first_hostid);
	(void) setenv("ZFS_HOSTID", id, 1);
	spa_config_path = "/nonexistent/zpool.cache";
	zfs_flags = zfs_dbgmsg_enable = 0;	/* no debug messages and checks */
	tune_memory();
	tune_io();
	io_engine = io_select(io_engine, &io_why);
	kernel_init(SPA_MODE_READ | SPA_MODE_WRITE);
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
	/* ZFS's tunables take no less than 64 MiB, for blocks of 16 MiB */
	arc_c = arc_c_min = arc_c_max = arc_max;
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
