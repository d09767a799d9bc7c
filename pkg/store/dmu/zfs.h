/* ZFS's headers, as libzpool was compiled. Never included by Go. */
#ifndef CASK_DMU_ZFS_H
#define	CASK_DMU_ZFS_H

#include "zfs_config.h"

#include <sys/zfs_context.h>
#include <sys/spa.h>
#include <sys/spa_impl.h>
#include <sys/dmu.h>
#include <sys/dmu_objset.h>
#include <sys/dmu_tx.h>
#include <sys/dnode.h>
#include <sys/dbuf.h>
#include <sys/zap.h>
#include <sys/zil.h>
#include <sys/zil_impl.h>
#include <sys/zfs_rlock.h>
#include <sys/dsl_dataset.h>
#include <sys/dsl_pool.h>
#include <sys/dsl_prop.h>
#include <sys/txg.h>
#include <sys/arc.h>
#include <sys/range_tree.h>

static inline zfs_range_tree_t *
ranges_create(void)
{
	return (zfs_range_tree_create(NULL, ZFS_RANGE_SEG64, NULL, 0, 0));
}

/* unit is a power of two. */
static inline uint64_t
align_down(uint64_t n, uint64_t unit)
{
	return (n & -unit);
}

#endif
