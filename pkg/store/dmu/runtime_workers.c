//go:build caskzfs

/* Requests to files as system calls on a few threads. That works everywhere. */
#include "runtime_impl.h"

#define	THREADS	8	/* so many system calls at once */

/* The requests that wait for a thread. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t more = PTHREAD_COND_INITIALIZER;
static io_t *first, **last = &first;

static void *
work(void *arg)
{
	(void) arg;
	(void) pthread_setname_np(pthread_self(), "cask-io");
	for (;;) {
		(void) pthread_mutex_lock(&lock);
		while (first == NULL)
			(void) pthread_cond_wait(&more, &lock);
		io_t *io = first;
		if ((first = io->next) == NULL)
			last = &first;
		(void) pthread_mutex_unlock(&lock);
		while (!io_progress(io, io_call(io)))
			;
	}
	return (NULL);
}

static void
start_workers(void)
{
	for (int i = 0; i < THREADS; i++)
		VERIFY0(thread_start(work, NULL, 0));
}

void
workers_submit(io_t *io)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	(void) pthread_once(&once, start_workers);
	io->next = NULL;
	(void) pthread_mutex_lock(&lock);
	*last = io;
	last = &io->next;
	(void) pthread_cond_signal(&more);
	(void) pthread_mutex_unlock(&lock);
}
