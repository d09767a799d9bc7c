//go:build caskzfs

/* Damage to deduplicated blocks is found in each record, and not spread. */
#include "runtime_impl.h"
#include <sys/abd.h>
#include <sys/ddt.h>

/*
 * A scrub reads a block for each pointer to it. ZFS would read it once, from
 * its table, and could not say which parts of the volume are damaged.
 */
int
ddt_walk(spa_t *spa, ddt_bookmark_t *at, ddt_lightweight_entry_t *entry)
{
	(void) spa, (void) entry;
	at->ddb_class = DDT_CLASSES;
	return (ENOENT);
}

boolean_t
ddt_class_contains(spa_t *spa, ddt_class_t max_class, const blkptr_t *bp)
{
	(void) spa, (void) max_class, (void) bp;
	return (B_FALSE);
}

static int
check_on_disk(spa_t *spa, const blkptr_t *bp, int flags,
    const zbookmark_phys_t *zb)
{
	abd_t *abd = abd_alloc_for_io(BP_GET_PSIZE(bp), B_FALSE);
	int e = zio_wait(zio_read(NULL, spa, bp, abd, BP_GET_PSIZE(bp), NULL,
	    NULL, ZIO_PRIORITY_SYNC_READ, flags | ZIO_FLAG_RAW, zb));

	abd_free(abd);
	return (e);
}

__typeof__(arc_read) __real_arc_read;

/*
 * Before a write points to an existing block, zio_ddt_collision compares the
 * two. A cached copy would hide damage, so a repair would change nothing.
 */
int
__wrap_arc_read(zio_t *pio, spa_t *spa, const blkptr_t *bp,
    arc_read_done_func_t *done, void *arg, zio_priority_t priority, int flags,
    arc_flags_t *arc_flags, const zbookmark_phys_t *zb)
{
	int compares = done == arc_getbuf_func &&
	    (flags & ZIO_FLAG_SPECULATIVE) && !BP_IS_EMBEDDED(bp) &&
	    BP_GET_DEDUP(bp);
	int e = compares && arc_cached(spa, bp) ?
	    check_on_disk(spa, bp, flags, zb) : 0;

	return (e != 0 ? e : __real_arc_read(pio, spa, bp, done, arg, priority,
	    flags, arc_flags, zb));
}
