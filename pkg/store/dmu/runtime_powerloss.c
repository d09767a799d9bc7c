//go:build caskzfs

/*
 * For tests: an undo log of what a loss of power could undo. It has the old
 * content before each write, and notes when writes complete and flushes begin
 * and end. A write is stable when it completed before the begin of a flush that
 * has ended, or was stable by itself ('s'). The test may undo all others.
 */
#include "runtime_impl.h"

/* Read by powerloss_test.go. */
typedef struct {
	uint64_t kind;	/* write: 'w' begins, 'c' ends; flush: 'f', 'd' */
	uint64_t id;
	uint64_t off;	/* 'w': len bytes of old content follow */
	uint64_t len;
} entry_t;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int undo = -1;
static uint64_t ids;

void
cask_undo_log(int fd)
{
	undo = fd;
}

static void
put(entry_t e, void *old)
{
	struct iovec v[] = { { &e, sizeof (e) }, { old, e.len } };

	(void) pthread_mutex_lock(&lock);
	VERIFY3S(writev(undo, v, 2), ==, sizeof (e) + e.len);
	(void) pthread_mutex_unlock(&lock);
}

void
undo_begin(io_t *io)
{
	entry_t e = { .kind = 'f' };
	void *old = NULL;

	if (undo < 0 || io->kind == IO_READ)
		return;
	io->id = e.id = __atomic_add_fetch(&ids, 1, __ATOMIC_RELAXED);
	if (io->kind == IO_WRITE) {
		e = (entry_t){ 'w', io->id, io->off, io->len };
		VERIFY0(posix_memalign(&old, EXTENT_ALIGN, io->len));
		VERIFY3S(pread64(io->fd, old, io->len, io->off), ==, io->len);
	}
	put(e, old);
	free(old);
}

void
undo_end(const io_t *io, int error)
{
	if (undo >= 0 && io->kind != IO_READ && error == 0)
		put((entry_t){ .kind = io->kind != IO_WRITE ? 'd' :
		    io->stable ? 's' : 'c', .id = io->id }, NULL);
}
