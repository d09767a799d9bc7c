//go:build caskzfs

/*
 * A scrub reads a deduplicated block for each pointer to it. ZFS would read it
 * once, from its table, and could not say which parts of the volume are damaged.
 */
#include "runtime_impl.h"
#include <sys/ddt.h>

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
