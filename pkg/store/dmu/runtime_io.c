//go:build caskzfs

/*
 * How extents' files are read and written: by the first engine that works. The
 * default seccomp profiles of containerd 2 and Docker 25 forbid io_uring, and
 * allow Linux AIO.
 */
#include "runtime_impl.h"

static int engine;

int
io_select(int wanted, int *why)
{
	*why = 0;
	if (engine != 0)
		return (engine);
	if (wanted <= IO_URING && (*why = uring_start()) == 0)
		return (engine = IO_URING);
	if (wanted != IO_THREADS) {
		int e = aio_start();
		if (e == 0)
			return (engine = IO_AIO);
		*why = e;
	}
	return (engine = IO_THREADS);
}

void
io_submit(io_t *io)
{
	io = cipher_wrap(io);
	io_count(io);
	io->progress = io_progress;
	if (io->vhost != NULL)
		vhost_submit(io);
	else if (engine == IO_THREADS)
		workers_submit(io);
	else
		reaper_submit(io);
}
