//go:build cgo && linux

/*
 * What io_uring and Linux AIO have in common.
 *
 * Threads put requests into the submission queue under a lock. Each one then
 * enters the kernel itself, once for all requests that it has gathered.
 *
 * One thread, the reaper, waits for completions and runs what they lead to in
 * ZFS. That may block until another request completes, which the reaper would
 * have to notice. So a second thread watches the reaper. While the reaper is
 * stuck, it takes the completions, and the task queues run what follows.
 */
#include "runtime_impl.h"

#define	WATCH_NS	(50 * 1000 * 1000)	/* tasks take less */

static const kernel_queue_t *kernel;
static uint64_t rounds;		/* of the reaper; atomic */
static int waits;		/* it is in the kernel; atomic */

/* Not 0: this thread enters the kernel later, for several requests at once. */
static __thread int gathering;

void
io_gather(void)
{
	gathering++;
}

/* The engine with threads has nothing to submit. */
void
io_hand_over(void)
{
	if (gathering > 0 && kernel != NULL)
		kernel->submit();
}

void
io_release(void)
{
	io_hand_over();
	gathering--;
}

void
reaper_submit(io_t *io)
{
	kernel->put(io);
	if (!gathering)
		kernel->submit();
}

static void
finish(const reap_t *r, int n)
{
	for (int i = 0; i < n; i++) {
		if (r[i].result == -EINTR || r[i].result == -EAGAIN ||
		    !io_progress(r[i].io, r[i].result))
			reaper_submit(r[i].io);
	}
}

static void *
reaper(void *arg)
{
	reap_t r[REAP_MAX];
	taskq_ent_t tasks;
	int n;

	(void) arg;
	(void) pthread_setname_np(pthread_self(), "cask-reaper");
	io_gather();
	inline_completions_begin(&tasks);
	for (;;) {
		__atomic_store_n(&waits, 1, __ATOMIC_RELAXED);
		n = kernel->take(r, 1);
		__atomic_add_fetch(&rounds, 1, __ATOMIC_RELAXED);
		__atomic_store_n(&waits, 0, __ATOMIC_RELAXED);
		finish(r, n);
		inline_completions_run();
		io_hand_over();
	}
	return (NULL);
}

/* Takes completions while the reaper is stuck in a task. */
static void *
watcher(void *arg)
{
	struct timespec pause = { .tv_nsec = WATCH_NS };
	reap_t r[REAP_MAX];
	uint64_t before = 0;
	int n;

	(void) arg;
	(void) pthread_setname_np(pthread_self(), "cask-reaper2");
	for (;;) {
		(void) nanosleep(&pause, NULL);
		uint64_t now = __atomic_load_n(&rounds, __ATOMIC_RELAXED);
		int stuck = now == before &&
		    !__atomic_load_n(&waits, __ATOMIC_RELAXED);
		before = now;
		/*
		 * a thread may have gathered requests, and now wait for a lock
		 */
		kernel->submit();
		while (stuck && (n = kernel->take(r, 0)) > 0)
			finish(r, n);
	}
	return (NULL);
}

void
reaper_start(const kernel_queue_t *q)
{
	kernel = q;
	VERIFY0(thread_start(reaper, NULL, 0));
	VERIFY0(thread_start(watcher, NULL, 0));
}
