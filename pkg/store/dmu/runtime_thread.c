//go:build caskzfs

/* Threads of the runtime. */
#include "runtime_impl.h"

int
thread_start(void *(*run)(void *), void *arg, size_t stack)
{
	pthread_t id;
	pthread_attr_t attr;
	sigset_t all, old;

	VERIFY0(pthread_attr_init(&attr));
	VERIFY0(pthread_attr_setdetachstate(&attr, PTHREAD_CREATE_DETACHED));
	if (stack > 0)
		VERIFY0(pthread_attr_setstacksize(&attr, stack));
	(void) sigfillset(&all);
	(void) pthread_sigmask(SIG_SETMASK, &all, &old);
	int e = pthread_create(&id, &attr, run, arg);
	(void) pthread_sigmask(SIG_SETMASK, &old, NULL);
	(void) pthread_attr_destroy(&attr);
	return (e);
}
