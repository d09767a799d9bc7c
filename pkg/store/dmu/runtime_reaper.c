//go:build caskzfs

/*
 * What io_uring and Linux AIO have in common.
 *
 * Threads put requests into the submission queue under a lock. Each one then
 * enters the kernel itself, once for all requests that it has gathered.
 *
 * One thread, the reaper, waits for completions and runs what they lead to in
 * ZFS. That may block until another request completes, which the reaper would
 * have to notice. So a second thread watches the reaper. While the reaper is
 * stuck, it takes the completions, and the task queues run what follows. It
 * sleeps while there are no requests.
 */
#include "runtime_impl.h"
#include <semaphore.h>

#define	WATCH_NS	(50 * 1000 * 1000)	/* tasks take less */
#define	QUIET_LOOKS	4	/* without a request, before the watcher sleeps */

static const kernel_queue_t *kernel;
static uint64_t rounds;		/* of the reaper; atomic */
static int waits;		/* it is in the kernel; atomic */
static int asleep;		/* the watcher waits for wake_up; atomic */
static sem_t wake_up;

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
	/* the request is counted: see sleep_until_request */
	__atomic_thread_fence(__ATOMIC_SEQ_CST);
	if (__atomic_load_n(&asleep, __ATOMIC_RELAXED) &&
	    __atomic_exchange_n(&asleep, 0, __ATOMIC_RELAXED))
		VERIFY0(sem_post(&wake_up));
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

/*
 * Sleeps if no request is in flight. A thread that submits one counts it and
 * then reads asleep. Here the order is the opposite, so one sees the other. A
 * wake-up too many costs a few looks.
 */
static void
sleep_until_request(void)
{
	uint64_t state[2];

	__atomic_store_n(&asleep, 1, __ATOMIC_RELAXED);
	__atomic_thread_fence(__ATOMIC_SEQ_CST);
	cask_io_state(state);
	if (state[0] == state[1])
		(void) sem_wait(&wake_up);
	__atomic_store_n(&asleep, 0, __ATOMIC_RELAXED);
}

/* Takes completions while the reaper is stuck in a task. */
static void *
watcher(void *arg)
{
	struct timespec pause = { .tv_nsec = WATCH_NS };
	reap_t r[REAP_MAX];
	uint64_t before = 0;
	int n, quiet = 0;

	(void) arg;
	(void) pthread_setname_np(pthread_self(), "cask-reaper2");
	for (;;) {
		(void) nanosleep(&pause, NULL);
		uint64_t now = __atomic_load_n(&rounds, __ATOMIC_RELAXED);
		int stuck = now == before &&
		    !__atomic_load_n(&waits, __ATOMIC_RELAXED);
		quiet = now == before && !stuck ? quiet + 1 : 0;
		before = now;
		/*
		 * a thread may have gathered requests, and now wait for a lock
		 */
		kernel->submit();
		while (stuck && (n = kernel->take(r, 0)) > 0)
			finish(r, n);
		if (quiet == QUIET_LOOKS) {
			sleep_until_request();
			quiet = 0;
		}
	}
	return (NULL);
}

void
reaper_start(const kernel_queue_t *q)
{
	kernel = q;
	VERIFY0(sem_init(&wake_up, 0, 0));
	VERIFY0(thread_start(reaper, NULL, 0));
	VERIFY0(thread_start(watcher, NULL, 0));
}
