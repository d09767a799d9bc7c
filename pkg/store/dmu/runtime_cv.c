//go:build caskzfs

/*
 * ZFS's condition variables, in place of libzpool's. Before a thread sleeps, it
 * submits the I/O that it has gathered, and runs the log write that it has
 * kept: it may be about to wait for either.
 */
#include "runtime_impl.h"

/* Shorter waits are skipped: a sleep ends up to 1 ms late (internal/sys/gotune). */
#define	SHORTEST_NS	(500 * 1000)

void
cv_wait(kcondvar_t *cv, kmutex_t *mp)
{
	io_hand_over();
	/* ZFS's waits are loops: it checks again what it waits for */
	if (inline_log_run(mp))
		return;
	mp->m_owner = 0;
	VERIFY0(pthread_cond_wait(cv, &mp->m_lock));
	mp->m_owner = pthread_self();
}

int
cv_wait_sig(kcondvar_t *cv, kmutex_t *mp)
{
	cv_wait(cv, mp);
	return (1);
}

static int
wait_for(kcondvar_t *cv, kmutex_t *mp, hrtime_t delta)
{
	struct timespec t;

	io_hand_over();
	VERIFY0(clock_gettime(CLOCK_REALTIME, &t));
	t.tv_sec += delta / NANOSEC;
	t.tv_nsec += delta % NANOSEC;
	if (t.tv_nsec >= NANOSEC) {
		t.tv_sec++;
		t.tv_nsec -= NANOSEC;
	}
	mp->m_owner = 0;
	int e = pthread_cond_timedwait(cv, &mp->m_lock, &t);
	mp->m_owner = pthread_self();
	if (e == ETIMEDOUT)
		return (-1);
	VERIFY0(e);
	return (1);
}

int
cv_timedwait(kcondvar_t *cv, kmutex_t *mp, clock_t abstime)
{
	clock_t ticks = abstime - ddi_get_lbolt();

	return (ticks <= 0 ? -1 : wait_for(cv, mp, ticks * (NANOSEC / hz)));
}

int
cv_timedwait_hires(kcondvar_t *cv, kmutex_t *mp, hrtime_t tim, hrtime_t res,
    int flag)
{
	hrtime_t delta = flag & CALLOUT_FLAG_ABSOLUTE ? tim - gethrtime() : tim;

	(void) res;
	/*
	 * the ZIL waits here for a block that comes after the write that is
	 * kept
	 */
	inline_log_hand_over();
	return (delta < SHORTEST_NS ? -1 : wait_for(cv, mp, delta));
}
