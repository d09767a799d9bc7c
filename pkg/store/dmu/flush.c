//go:build caskzfs

/* How changes become stable: by the intent log, or with their TXG. */
#include "volume.h"

int
cask_sync(cask_vol *v)
{
	return (wait_stable(v, 0));
}

/*
 * ZFS writes the log, and this flushes the file once for all blocks of the log
 * (zil_nocacheflush). A block that is written but not stable is like one that
 * was never written: the log ends before it. A TXG flushes the file itself
 * before it writes its uberblock, so blocks of the log that it frees are not
 * needed any more.
 */
int
cask_flush(cask_vol *v)
{
	if (spa_suspended(v->spa))
		return (CASK_SUSPENDED);
	log_rewind(v->spa, &v->rewound);
	inline_log_begin(v->zil);
	int e = zil_commit(v->zil, DATA_OBJ);
	inline_log_end();
	return (e != 0 ? CASK_SUSPENDED : file_flush(v->path));
}
