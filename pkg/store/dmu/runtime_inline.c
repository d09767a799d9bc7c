//go:build caskzfs

/*
 * Tasks that a thread runs itself, so that no other thread has to be woken:
 *
 * - what ZFS does after an I/O has completed: the thread that found it
 *   complete;
 * - the last log write of a flush: the thread that waits for it.
 */
#include "runtime_impl.h"

/* What completed I/O leads to; NULL on threads that do not collect it. */
static __thread taskq_ent_t *completions;

/* The log that this thread flushes, and the write that it has kept last. */
static __thread struct {
	zilog_t *zilog;		/* NULL: this thread flushes none */
	queue_t *q;
	taskq_ent_t *t;		/* or NULL */
	int running;
} kept;

int
inline_take(queue_t *q, taskq_ent_t *t, int front)
{
	if (completions != NULL && q->completions) {
		/*
		 * the flags have room: a queue is aligned to more than they
		 * take
		 */
		t->tqent_flags |= (uintptr_t)q;
		(void) __atomic_add_fetch(&q->elsewhere, 1, __ATOMIC_RELAXED);
		ring_insert(completions->tqent_prev, t);
		return (1);
	}
	if (kept.zilog != NULL && q->writes && front) {
		inline_log_hand_over();
		kept.q = q;
		kept.t = t;
		return (1);
	}
	return (0);
}

void
inline_completions_begin(taskq_ent_t *head)
{
	ring_init(head);
	completions = head;
}

/* A task may block. Another thread has to look for completed I/O meanwhile. */
void
inline_completions_run(void)
{
	while (!ring_empty(completions)) {
		taskq_ent_t *t = ring_take(completions);
		queue_t *q = (queue_t *)(t->tqent_flags &
		    ~(uintptr_t)TQENT_FLAG_PREALLOC);
		queue_run(q, t);
		(void) __atomic_sub_fetch(&q->elsewhere, 1, __ATOMIC_RELEASE);
	}
}

void
inline_completions_end(void)
{
	completions = NULL;
}

int
inline_writes_log(void)
{
	return (kept.running && queue_current() == kept.q);
}

/*
 * The write cannot run at once, where ZFS dispatches it: ZFS holds locks there
 * that the write's completion takes, and the process would hang. It runs when
 * the thread begins to wait, in inline_log_run.
 */
void
inline_log_begin(zilog_t *zilog)
{
	kept.zilog = zilog;
}

void
inline_log_end(void)
{
	inline_log_hand_over();
	kept.zilog = NULL;
}

void
inline_log_hand_over(void)
{
	taskq_ent_t *t = kept.t;

	if (t == NULL)
		return;
	kept.t = NULL;
	queue_put_entry(kept.q, t, 1);
}

int
inline_log_run(kmutex_t *held)
{
	taskq_ent_t *t = kept.t;
	zilog_t *zilog = kept.zilog;

	if (t == NULL)
		return (0);
	/* the completion takes this lock */
	if (MUTEX_HELD(&zilog->zl_issuer_lock)) {
		inline_log_hand_over();
		return (0);
	}
	kept.t = NULL;
	kept.zilog = NULL;	/* do not keep writes of other flushes */
	mutex_exit(held);
	kept.running = 1;
	queue_run(kept.q, t);
	kept.running = 0;
	mutex_enter(held);
	kept.zilog = zilog;
	return (1);
}
