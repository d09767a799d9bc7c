//go:build caskzfs

/*
 * Queues of tasks. Threads start only when there is work for them. A thread is
 * woken only when no other one is on its way, and it wakes the next one itself
 * when it finds more than one task.
 */
#include "runtime_impl.h"

#define	STACK_BYTES	(256 << 10)	/* small: ZFS has many threads */
#define	SPARE_MAX	64	/* entries kept; most queues are shorter */

static __thread queue_t *current;

queue_t *
queue_current(void)
{
	return (current);
}

void
ring_init(taskq_ent_t *head)
{
	head->tqent_next = head->tqent_prev = head;
}

int
ring_empty(taskq_ent_t *head)
{
	return (head->tqent_next == head);
}

void
ring_insert(taskq_ent_t *after, taskq_ent_t *t)
{
	t->tqent_prev = after;
	t->tqent_next = after->tqent_next;
	after->tqent_next->tqent_prev = t;
	after->tqent_next = t;
}

taskq_ent_t *
ring_take(taskq_ent_t *head)
{
	taskq_ent_t *t = head->tqent_next;

	head->tqent_next = t->tqent_next;
	t->tqent_next->tqent_prev = head;
	t->tqent_next = t->tqent_prev = NULL;
	return (t);
}

/* The task may free its entry. */
void
queue_run(queue_t *q, taskq_ent_t *t)
{
	task_func_t *func = t->tqent_func;
	void *arg = t->tqent_arg;
	queue_t *outer = current;

	current = q;
	func(arg);
	current = outer;
}

static void
release_locked(queue_t *q, taskq_ent_t *t)
{
	if (q->nspare == SPARE_MAX) {
		free(t);
		return;
	}
	t->tqent_next = q->spare;
	q->spare = t;
	q->nspare++;
}

static void *work(void *arg);

/*
 * Have one more thread look for work, if that helps. Starts a new thread, or
 * returns 1 when unlock_and_wake has to wake one.
 */
static int
wake_locked(queue_t *q)
{
	if (q->waking > 0 || ring_empty(&q->head))
		return (0);
	if (q->asleep > 0) {
		q->waking++;
		(void) __atomic_add_fetch(&q->wakers, 1, __ATOMIC_RELAXED);
		return (1);
	}
	if (q->threads == q->most)
		return (0);
	if (thread_start(work, q, STACK_BYTES) == 0) {
		q->threads++;
		q->waking++;
	} else {
		VERIFY3S(q->threads, >, 0);
	}
	return (0);
}

/* Unlock first: a thread that is woken earlier waits for the lock at once. */
static void
unlock_and_wake(queue_t *q, int wake)
{
	(void) pthread_mutex_unlock(&q->lock);
	if (wake) {
		(void) pthread_cond_signal(&q->work);
		(void) __atomic_sub_fetch(&q->wakers, 1, __ATOMIC_RELEASE);
	}
}

static void
sleep_locked(queue_t *q)
{
	if (q->running == 0)
		(void) pthread_cond_broadcast(&q->idle);
	q->asleep++;
	do {
		(void) pthread_cond_wait(&q->work, &q->lock);
	} while (q->waking == 0 && !q->stop);
	q->asleep--;
	if (q->waking > 0)
		q->waking--;
}

static void *
work(void *arg)
{
	queue_t *q = arg;

	(void) pthread_setname_np(pthread_self(), q->tq.tq_name);
	(void) pthread_mutex_lock(&q->lock);
	q->waking--;
	for (;;) {
		while (ring_empty(&q->head) && !q->stop)
			sleep_locked(q);
		if (ring_empty(&q->head))
			break;
		taskq_ent_t *t = ring_take(&q->head);
		int own = !(t->tqent_flags & TQENT_FLAG_PREALLOC);
		q->running++;
		unlock_and_wake(q, wake_locked(q));
		queue_run(q, t);
		(void) pthread_mutex_lock(&q->lock);
		if (own)
			release_locked(q, t);
		q->running--;
	}
	q->threads--;
	(void) pthread_cond_broadcast(&q->idle);
	(void) pthread_mutex_unlock(&q->lock);
	return (NULL);
}

queue_t *
queue_create(const char *name, int most)
{
	queue_t *q = calloc(1, sizeof (*q));

	VERIFY3P(q, !=, NULL);
	/* a thread's name has at most 15 characters */
	(void) snprintf(q->tq.tq_name, 16, "%s", name);
	VERIFY0(pthread_mutex_init(&q->lock, NULL));
	VERIFY0(pthread_cond_init(&q->work, NULL));
	VERIFY0(pthread_cond_init(&q->idle, NULL));
	ring_init(&q->head);
	q->most = most;
	return (q);
}

void
queue_destroy(queue_t *q)
{
	queue_wait(q);
	(void) pthread_mutex_lock(&q->lock);
	q->stop = 1;
	(void) pthread_cond_broadcast(&q->work);
	while (q->threads > 0)
		(void) pthread_cond_wait(&q->idle, &q->lock);
	(void) pthread_mutex_unlock(&q->lock);
	while (__atomic_load_n(&q->wakers, __ATOMIC_ACQUIRE) > 0)
		(void) usleep(100);
	while (q->spare != NULL) {
		taskq_ent_t *t = q->spare;
		q->spare = t->tqent_next;
		free(t);
	}
	(void) pthread_mutex_destroy(&q->lock);
	(void) pthread_cond_destroy(&q->work);
	(void) pthread_cond_destroy(&q->idle);
	free(q);
}

static int
insert_locked(queue_t *q, taskq_ent_t *t, int front)
{
	ring_insert(front ? &q->head : q->head.tqent_prev, t);
	return (wake_locked(q));
}

void
queue_put_entry(queue_t *q, taskq_ent_t *t, int front)
{
	(void) pthread_mutex_lock(&q->lock);
	unlock_and_wake(q, insert_locked(q, t, front));
}

int
queue_put(queue_t *q, task_func_t *func, void *arg, int front)
{
	int wake = 0;

	(void) pthread_mutex_lock(&q->lock);
	taskq_ent_t *t = q->spare;
	if (t != NULL) {
		q->spare = t->tqent_next;
		q->nspare--;
	} else {
		t = malloc(sizeof (*t));
	}
	if (t != NULL) {
		t->tqent_func = func;
		t->tqent_arg = arg;
		t->tqent_flags = 0;
		wake = insert_locked(q, t, front);
	}
	unlock_and_wake(q, wake);
	return (t != NULL);
}

void
queue_wait(queue_t *q)
{
	(void) pthread_mutex_lock(&q->lock);
	while (q->running > 0 || !ring_empty(&q->head))
		(void) pthread_cond_wait(&q->idle, &q->lock);
	(void) pthread_mutex_unlock(&q->lock);
	/* rare and short: this happens when a pool is closed */
	while (__atomic_load_n(&q->elsewhere, __ATOMIC_ACQUIRE) > 0)
		(void) usleep(100);
}
