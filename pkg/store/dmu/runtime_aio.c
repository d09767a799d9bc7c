//go:build caskzfs

/*
 * Linux AIO, by its system calls. What the kernel does not take goes to the
 * threads: too many requests at once, or a flush before Linux 4.18.
 */
#include "runtime_impl.h"
#include <linux/aio_abi.h>
#include <sys/syscall.h>

#define	EVENTS	128	/* a node has fs.aio-max-nr of them, 65536 by default */
#define	BATCH	32	/* submitted at once, on the stack */

static aio_context_t context;
static pthread_mutex_t queue_lock = PTHREAD_MUTEX_INITIALIZER;
static io_t *queued, **end = &queued;

static void
enqueue(io_t *io)
{
	io->next = NULL;
	(void) pthread_mutex_lock(&queue_lock);
	*end = io;
	end = &io->next;
	(void) pthread_mutex_unlock(&queue_lock);
}

static struct iocb
control_block(const io_t *io)
{
	struct iocb c = { .aio_data = (uintptr_t)io, .aio_fildes = io->fd,
	    .aio_lio_opcode = IOCB_CMD_FDSYNC };

	if (io->kind != IO_FLUSH) {
		c.aio_lio_opcode = io->kind == IO_READ ? IOCB_CMD_PREADV :
		    IOCB_CMD_PWRITEV;
		c.aio_buf = (uintptr_t)io->iov;
		c.aio_nbytes = io->parts;
		c.aio_offset = io->off;
	}
	return (c);
}

/* Submit the first requests of a list, and return the others. */
static io_t *
submit_batch(io_t *io)
{
	struct iocb blocks[BATCH], *list[BATCH];
	long n = 0;

	for (; io != NULL && n < BATCH; io = io->next, n++) {
		blocks[n] = control_block(io);
		list[n] = &blocks[n];
	}
	long taken = syscall(__NR_io_submit, context, n, list);
	for (long i = MAX(taken, 0); i < n; i++)
		workers_submit((io_t *)(uintptr_t)blocks[i].aio_data);
	return (io);
}

static void
submit_queued(void)
{
	(void) pthread_mutex_lock(&queue_lock);
	io_t *io = queued;
	queued = NULL;
	end = &queued;
	(void) pthread_mutex_unlock(&queue_lock);
	while (io != NULL)
		io = submit_batch(io);
}

static int
take_events(reap_t *out, int wait)
{
	struct io_event e[REAP_MAX];
	struct timespec none = { 0 };
	long n = syscall(__NR_io_getevents, context, 1L, (long)REAP_MAX, e,
	    wait ? NULL : &none);

	VERIFY(n >= 0 || errno == EINTR);
	for (long i = 0; i < n; i++)
		out[i] = (reap_t){ (io_t *)(uintptr_t)e[i].data, e[i].res };
	return (MAX(n, 0));
}

static const kernel_queue_t aio = { enqueue, submit_queued, take_events };

int
aio_start(void)
{
	if (syscall(__NR_io_setup, EVENTS, &context) != 0)
		return (errno);
	reaper_start(&aio);
	return (0);
}
