/* What the files of the runtime share. The volume's files never include it. */
#ifndef CASK_DMU_RUNTIME_IMPL_H
#define	CASK_DMU_RUNTIME_IMPL_H

#include "runtime.h"
#include <sys/uio.h>

/*
 * runtime_thread.c: a detached thread that takes no signals, which are for Go's
 * threads. stack: its bytes, 0 for the default. Returns an errno.
 */
int thread_start(void *(*run)(void *), void *arg, size_t stack);

/*
 * runtime_queue.c: tasks and the threads that run them. A queue of one thread
 * runs its tasks in order.
 */
typedef struct queue {
	taskq_t tq;		/* what ZFS holds; only the name is used */
	pthread_mutex_t lock;
	pthread_cond_t work;
	pthread_cond_t idle;	/* nothing queued and nothing running */
	taskq_ent_t head;	/* of the ring of tasks */
	taskq_ent_t *spare;	/* allocated entries, linked by tqent_next */
	int nspare;
	int most;		/* threads */
	int threads;
	int asleep;
	int waking;		/* woken, and not yet at work */
	int running;
	int stop;
	int wakers;		/* about to signal work; atomic */
	int elsewhere;		/* tasks that other threads run; atomic */
	/* what ZFS uses the queue for: see taskq_create */
	int completions;
	int writes;
	int claims;
} queue_t;

queue_t *queue_create(const char *name, int most);
void queue_destroy(queue_t *q);
/* Returns 0 when there is no memory for the task. */
int queue_put(queue_t *q, task_func_t *func, void *arg, int front);
/* The same with the caller's entry. */
void queue_put_entry(queue_t *q, taskq_ent_t *t, int front);
/* Run a task that is in no ring on this thread. */
void queue_run(queue_t *q, taskq_ent_t *t);
/* Wait until nothing is queued or running. */
void queue_wait(queue_t *q);
/* The queue whose task this thread runs, or NULL. */
queue_t *queue_current(void);

void ring_init(taskq_ent_t *head);
int ring_empty(taskq_ent_t *head);
void ring_insert(taskq_ent_t *after, taskq_ent_t *t);
taskq_ent_t *ring_take(taskq_ent_t *head);

/*
 * runtime_inline.c: tasks that a thread runs itself. inline_take returns 1 when
 * this thread keeps the task.
 */
int inline_take(queue_t *q, taskq_ent_t *t, int front);
/*
 * Between begin and end, this thread keeps what completed I/O leads to in head.
 */
void inline_completions_begin(taskq_ent_t *head);
void inline_completions_run(void);
void inline_completions_end(void);
/*
 * Before this thread sleeps: run the log write that it has kept
 * (inline_log_begin), with held released meanwhile. Returns 1 when the caller
 * has to check again whether there is anything to wait for.
 */
int inline_log_run(kmutex_t *held);
/* Give that log write to its queue. */
void inline_log_hand_over(void);
/* Does this thread run the log write that it has kept? */
int inline_writes_log(void);

typedef enum { IO_READ, IO_WRITE, IO_FLUSH, IO_DISCARD } io_kind_t;

typedef struct cipher cipher_t;

/* One request to a file; done is called once, on any thread. */
typedef struct io {
	io_kind_t kind;
	int stable;		/* a write that needs no flush; io_here only */
	int fd;
	cask_vhost *vhost;	/* not NULL: in place of fd */
	const cipher_t *cipher;	/* not NULL: the file is encrypted */
	int (*progress)(struct io *, int result);	/* for vhost */
	size_t len;		/* of the whole request */
	uint64_t off;		/* of what is left to do */
	struct iovec *iov;	/* the memory for it; no part is empty */
	int parts;		/* of iov */
	void (*done)(struct io *, int error);
	struct io *next;	/* in a queue of the engine */
	uint64_t id;		/* in the undo log */
} io_t;

/* runtime_cipher.c: key has 64 bytes. Returns NULL after a failure. */
cipher_t *cipher_create(const unsigned char *key);
/* It lives until its creator and all holders have released it. c may be NULL. */
cipher_t *cipher_hold(cipher_t *c);
void cipher_release(cipher_t *c);
/*
 * The request that the file gets for io, which it then ends: io itself without
 * a cipher. With one, each part is whole sectors of EXTENT_ALIGN bytes.
 */
io_t *cipher_wrap(io_t *io);
/* For a read that was not wrapped, and has succeeded. */
void cipher_decrypt(const io_t *io);

/* runtime_request.c: count a request, then do it. */
void io_count(const io_t *io);
/* One system call. Returns the bytes done, or a negative errno. */
int io_call(io_t *io);
/*
 * Take note of a result. Returns 0 when the rest of the request is to be done.
 */
int io_progress(io_t *io, int result);
/* Do all of it on this thread, and call done, unless it waits for space. */
void io_here(io_t *io);
/* Do it on this thread by one system call. Returns an errno. */
int io_now(io_t *io);
/* Around work on a file that is not a request. */
void io_began(void);
void io_ended(void);

/*
 * runtime_full.c: returns 1 when a request that failed waits for space. Another
 * thread then calls again with it, which is the same for all requests.
 */
int full_wait(io_t *io, int error, void (*again)(io_t *));

/* runtime_virtio.c: a request in the memory that a back end sees. */
typedef struct {
	char request[2048];
	char answer[2048];
	char data[128 << 10];	/* ZFS joins requests up to this size */
} virtio_slot_t;

#define	VIRTIO_DISCARD	(16 << 20)	/* vhostuser.MaxDiscard */

typedef struct {
	uint32_t request, answer, data;
} virtio_sizes_t;

/* Put as much of io into s as fits. */
virtio_sizes_t virtio_encode(virtio_slot_t *s, const io_t *io,
    const cask_ring *r);
/* Returns what io_call does. */
int virtio_decode(virtio_slot_t *s, const io_t *io, const cask_ring *r);

/* runtime_vhost.c: io->progress is like io_progress, and must not block. */
void vhost_submit(io_t *io);
/* As io_call. Only this takes IO_DISCARD. */
int vhost_call(const io_t *io);
uint64_t vhost_size(cask_vhost *v);

/* runtime_workers.c */
void workers_submit(io_t *io);

#define	REAP_MAX	64	/* completions taken at once, on the stack */

typedef struct {
	io_t *io;
	int result;
} reap_t;

/* A queue of requests in the kernel. Any thread may use it. */
typedef struct {
	void (*put)(io_t *io);
	void (*submit)(void);		/* all that was put */
	int (*take)(reap_t *out, int wait); /* can return 0 after a wait */
} kernel_queue_t;

/* runtime_reaper.c */
void reaper_start(const kernel_queue_t *q);
void reaper_submit(io_t *io);
/* Submit what this thread has gathered (io_gather). */
void io_hand_over(void);

/* runtime_uring.c, runtime_aio.c: 0, or an errno when it does not work here. */
int uring_start(void);
int aio_start(void);
/* Has this thread ever submitted a request to io_uring? */
int uring_used(void);

/* runtime_io.c: the engines. */
enum { IO_AUTO = 0, IO_URING = 1, IO_THREADS = 2, IO_AIO = 3 };

/*
 * Start the engine that is wanted, or the next one that works. Once per
 * process. Returns the engine; *why is the errno of the one before it, or 0.
 */
int io_select(int wanted, int *why);
void io_submit(io_t *io);

/* runtime_extent.c: an extent's file that is open. */
typedef struct {
	int fd;
	cask_vhost *vhost;	/* not NULL: in place of fd */
	cipher_t *cipher;
	int direct;		/* O_DIRECT */
	uint64_t size;		/* of the file when ZFS opened it last */
	struct path *path;	/* where failures are remembered */
} extent_t;

/* Returns an errno; x is to be closed in either case. */
int extent_open(extent_t *x, const char *path, int writable);
void extent_close(extent_t *x);
int extent_size(const extent_t *x, uint64_t *size);
/* Remember a failure, if it is the first one of its kind. */
void extent_failed(const extent_t *x, io_kind_t kind, int error);
/* As file_flush. */
int extent_flush(const extent_t *x);
/* The same after a stable write, which has flushed what it needs. */
int extent_flushed(const extent_t *x);
/* Give a range back to the file system, if possible. */
void extent_punch(const extent_t *x, uint64_t off, uint64_t len);

#define	EXTENT_ALIGN	4096		/* enough for O_DIRECT on any disk */
#define	EXTENT_LABELS	(4LL << 20)	/* each end has so much without data */

/*
 * runtime_fault.c, for tests: the error that a request fails with, or 0. Asked
 * before the request is made, and when it has succeeded.
 */
int fault_call(const io_t *io);
/* The same for one bad sector; asked before the request is made. */
int fault_sector(const io_t *io);
/* Do trims do nothing? */
int fault_trims(void);

/* runtime_powerloss.c, for tests: around every request. */
void undo_begin(io_t *io);
void undo_end(const io_t *io, int error);

/* runtime_vdev.c: is this thread between io_stay and io_leave? */
int io_stays(void);

/* runtime_kernel.c: the bound of the ARC; set before ZFS starts */
extern uint64_t cache_bytes;

#endif
