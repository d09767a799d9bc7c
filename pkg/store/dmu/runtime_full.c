//go:build caskzfs

/*
 * Writes that wait for space in the extent's file system. To ZFS that is a slow
 * disk. A failed write would suspend the pool, and the process would lose all
 * writes that are only in its memory.
 */
#include "runtime_impl.h"
#include <fcntl.h>

#define	RETRY_NS	(200 * 1000 * 1000)
#define	QUIET_ROUNDS	3	/* a shorter wait is not reported */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t more = PTHREAD_COND_INITIALIZER;
static io_t *waiting;		/* in any order: writes in flight have none */
static void (*repeat)(io_t *);	/* NULL until the thread is started */
static int enabled;		/* atomic */
static int rounds;		/* in a row that have left some; atomic */

static void *
retry_writes(void *arg)
{
	const struct timespec pause = { .tv_nsec = RETRY_NS };

	(void) arg;
	(void) pthread_setname_np(pthread_self(), "cask-full");
	for (int failed = 0; ; failed = MIN(failed + 1, QUIET_ROUNDS)) {
		(void) pthread_mutex_lock(&lock);
		if (waiting == NULL)
			failed = 0;
		__atomic_store_n(&rounds, failed, __ATOMIC_RELAXED);
		while (waiting == NULL)
			(void) pthread_cond_wait(&more, &lock);
		io_t *next = waiting;
		waiting = NULL;
		(void) pthread_mutex_unlock(&lock);
		(void) nanosleep(&pause, NULL);
		while (next != NULL) {
			io_t *io = next;
			next = io->next;
			repeat(io);
		}
	}
	return (NULL);
}

/*
 * Through the page cache, a stable write can report that earlier writes were
 * lost. Repeating it would hide that.
 */
static int
can_repeat(const io_t *io)
{
	if (io->kind != IO_WRITE || io->vhost != NULL)
		return (0);
	return (!io->stable || (fcntl(io->fd, F_GETFL) & O_DIRECT) != 0);
}

int
full_wait(io_t *io, int error, void (*again)(io_t *))
{
	if (error != ENOSPC && error != EDQUOT)
		return (0);
	if (!__atomic_load_n(&enabled, __ATOMIC_RELAXED) || !can_repeat(io))
		return (0);
	(void) pthread_mutex_lock(&lock);
	if (repeat == NULL) {
		repeat = again;
		VERIFY0(thread_start(retry_writes, NULL, 0));
	}
	io->next = waiting;
	waiting = io;
	(void) pthread_cond_signal(&more);
	(void) pthread_mutex_unlock(&lock);
	return (1);
}

void
cask_wait_for_space(int on)
{
	__atomic_store_n(&enabled, on, __ATOMIC_RELAXED);
}

int
cask_waits_for_space(void)
{
	return (__atomic_load_n(&rounds, __ATOMIC_RELAXED) == QUIET_ROUNDS);
}
