//go:build caskzfs

/*
 * ZFS's task queues, in place of libzpool's, which wake a thread for each of
 * several hand-offs per block: half of a replica's CPU time. The threads are in
 * runtime_queue.c, the tasks that need none in runtime_inline.c.
 *
 * As in libzpool, there is no delayed dispatch and no cancelling.
 */
#include "runtime_impl.h"

#define	WRITE_QUEUE	"z_wr_iss"	/* those of the log go to its front */
#define	CLAIM_QUEUE	"z_cl_iss"	/* claims of log blocks, and retries */

taskq_t *system_taskq;
taskq_t *system_delay_taskq;
int taskq_now;		/* without it, libzpool's own file is linked, too */

static queue_t *
queue_of(taskq_t *tq)
{
	return ((queue_t *)tq);
}

/* ZFS asks for many threads because each waits for a disk. Here none does. */
static int
thread_count(const char *name, int n, uint_t flags)
{
	int cpus = sysconf(_SC_NPROCESSORS_ONLN);

	if (flags & TASKQ_THREADS_CPU_PCT)
		n = MAX((cpus * n + 99) / 100, 1);
	if (strncmp(name, "z_", 2) == 0)
		n = MIN(n, MAX(cpus, 2));
	return (MAX(n, 1));
}

taskq_t *
taskq_create(const char *name, int nthreads, pri_t pri, int minalloc,
    int maxalloc, uint_t flags)
{
	queue_t *q = queue_create(name, thread_count(name, nthreads, flags));

	(void) pri, (void) minalloc, (void) maxalloc;
	q->writes = strncmp(name, WRITE_QUEUE, strlen(WRITE_QUEUE)) == 0;
	q->claims = strcmp(name, CLAIM_QUEUE) == 0;
	q->completions = strncmp(name, "z_wr_int", 8) == 0 ||
	    strncmp(name, "z_rd_int", 8) == 0;
	return (&q->tq);
}

/* ZFS looks for its thread in the list, and else takes any allocator. */
taskq_t *
taskq_create_synced(const char *name, int nthreads, pri_t pri, int minalloc,
    int maxalloc, uint_t flags, kthread_t ***threads)
{
	*threads = kmem_zalloc(nthreads * sizeof (**threads), KM_SLEEP);
	return (taskq_create(name, nthreads, pri, minalloc, maxalloc, flags));
}

void
taskq_destroy(taskq_t *tq)
{
	queue_destroy(queue_of(tq));
}

taskqid_t
taskq_dispatch(taskq_t *tq, task_func_t func, void *arg, uint_t flags)
{
	return (queue_put(queue_of(tq), func, arg, flags & TQ_FRONT) ? 1 :
	    TASKQID_INVALID);
}

/*
 * ZFS repeats a write that failed with anything but ENOSPC at once, on the
 * queue of claims (zio_done). It does so at full speed, and reports nothing,
 * for as long as the reason stays. Here the pool is suspended instead, as when
 * there is no space, and is never resumed.
 */
static int
gives_up(const queue_t *q, const zio_t *zio)
{
	if (!q->claims || !(zio->io_post & ZIO_POST_REEXECUTE))
		return (0);
	zio_suspend(zio->io_spa, NULL, ZIO_SUSPEND_IOERR);
	return (1);
}

void
taskq_dispatch_ent(taskq_t *tq, task_func_t func, void *arg, uint_t flags,
    taskq_ent_t *t)
{
	queue_t *q = queue_of(tq);

	if (gives_up(q, arg))
		return;
	t->tqent_func = func;
	t->tqent_arg = arg;
	t->tqent_flags = TQENT_FLAG_PREALLOC;
	if (!inline_take(q, t, flags & TQ_FRONT))
		queue_put_entry(q, t, flags & TQ_FRONT);
}

taskqid_t
taskq_dispatch_delay(taskq_t *tq, task_func_t func, void *arg, uint_t flags,
    clock_t expire)
{
	(void) tq, (void) func, (void) arg, (void) flags, (void) expire;
	return (TASKQID_INVALID);
}

int
taskq_empty_ent(taskq_ent_t *t)
{
	return (t->tqent_next == NULL);
}

void
taskq_init_ent(taskq_ent_t *t)
{
	t->tqent_next = t->tqent_prev = NULL;
	t->tqent_func = NULL;
	t->tqent_arg = NULL;
	t->tqent_flags = 0;
}

void
taskq_wait(taskq_t *tq)
{
	queue_wait(queue_of(tq));
}

void
taskq_wait_id(taskq_t *tq, taskqid_t id)
{
	(void) id;
	taskq_wait(tq);
}

void
taskq_wait_outstanding(taskq_t *tq, taskqid_t id)
{
	(void) id;
	taskq_wait(tq);
}

taskq_t *
taskq_of_curthread(void)
{
	queue_t *q = queue_current();

	return (q == NULL ? NULL : &q->tq);
}

int
taskq_member(taskq_t *tq, kthread_t *t)
{
	(void) t;	/* always the caller */
	return (queue_current() == queue_of(tq));
}

int
taskq_cancel_id(taskq_t *tq, taskqid_t id, boolean_t wait)
{
	(void) tq, (void) id, (void) wait;
	return (ENOENT);
}

void
system_taskq_init(void)
{
	system_taskq = taskq_create("system_taskq", 64, maxclsyspri, 4, 512,
	    TASKQ_DYNAMIC);
	system_delay_taskq = taskq_create("delay_taskq", 4, maxclsyspri, 4, 512,
	    TASKQ_DYNAMIC);
}

void
system_taskq_fini(void)
{
	taskq_destroy(system_taskq);
	taskq_destroy(system_delay_taskq);
	system_taskq = system_delay_taskq = NULL;
}
