//go:build caskzfs

/*
 * io_uring, by its system calls. One ring serves all extents of the process.
 */
#include "runtime_impl.h"
#include <linux/io_uring.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/syscall.h>

#define	ENTRIES		512	/* at once; a full queue is soon empty */
#define	COMPLETIONS	4096	/* ZFS has fewer requests under way */

static struct {
	int fd;
	pthread_mutex_t submit_lock;	/* guards the submission queue */
	unsigned *sq_head, *sq_tail, *sq_mask;
	struct io_uring_sqe *sqes;
	pthread_mutex_t reap_lock;	/* guards cq_head */
	unsigned *cq_head, *cq_tail, *cq_mask;
	struct io_uring_cqe *cqes;
} ring = { .submit_lock = PTHREAD_MUTEX_INITIALIZER,
	.reap_lock = PTHREAD_MUTEX_INITIALIZER };

static __thread int used;	/* this thread has submitted requests */

int
uring_used(void)
{
	return (used);
}

static int
enter(unsigned submit, unsigned flags)
{
	used |= submit > 0;
	return (syscall(__NR_io_uring_enter, ring.fd, submit, 0, flags, NULL,
	    0));
}

static int
map_rings(const struct io_uring_params *p)
{
	size_t sq = p->sq_off.array + p->sq_entries * sizeof (unsigned);
	size_t cq = p->cq_off.cqes + p->cq_entries *
	    sizeof (struct io_uring_cqe);
	const int prot = PROT_READ | PROT_WRITE;
	const int how = MAP_SHARED | MAP_POPULATE;
	char *s, *c;

	s = mmap(NULL, sq, prot, how, ring.fd, IORING_OFF_SQ_RING);
	c = mmap(NULL, cq, prot, how, ring.fd, IORING_OFF_CQ_RING);
	ring.sqes = mmap(NULL, p->sq_entries * sizeof (struct io_uring_sqe),
	    prot, how, ring.fd, IORING_OFF_SQES);
	if (s == MAP_FAILED || c == MAP_FAILED || ring.sqes == MAP_FAILED)
		return (errno);
	ring.sq_head = (unsigned *)(s + p->sq_off.head);
	ring.sq_tail = (unsigned *)(s + p->sq_off.tail);
	ring.sq_mask = (unsigned *)(s + p->sq_off.ring_mask);
	ring.cq_head = (unsigned *)(c + p->cq_off.head);
	ring.cq_tail = (unsigned *)(c + p->cq_off.tail);
	ring.cq_mask = (unsigned *)(c + p->cq_off.ring_mask);
	ring.cqes = (struct io_uring_cqe *)(c + p->cq_off.cqes);
	unsigned *array = (unsigned *)(s + p->sq_off.array);
	for (unsigned i = 0; i < p->sq_entries; i++)
		array[i] = i;
	return (0);
}

static void
fill(struct io_uring_sqe *e, const io_t *io)
{
	memset(e, 0, sizeof (*e));
	e->fd = io->fd;
	e->user_data = (uintptr_t)io;
	if (io->kind == IO_FLUSH) {
		e->opcode = IORING_OP_FSYNC;
		e->fsync_flags = IORING_FSYNC_DATASYNC;
		return;
	}
	e->off = io->off;
	if (io->parts == 1) {
		e->opcode = io->kind == IO_READ ? IORING_OP_READ :
		    IORING_OP_WRITE;
		e->addr = (uintptr_t)io->iov->iov_base;
		e->len = io->iov->iov_len;
	} else {
		e->opcode = io->kind == IO_READ ? IORING_OP_READV :
		    IORING_OP_WRITEV;
		e->addr = (uintptr_t)io->iov;
		e->len = io->parts;
	}
}

static int
submissions(void)
{
	return (__atomic_load_n(ring.sq_tail, __ATOMIC_ACQUIRE) !=
	    __atomic_load_n(ring.sq_head, __ATOMIC_ACQUIRE));
}

/* Have the kernel take what is queued, also that of other threads. */
static void
submit_all(void)
{
	int done;

	if (!submissions())
		return;
	do {
		done = enter(ENTRIES, 0);
	} while (done < 0 && (errno == EINTR || errno == EAGAIN ||
	    errno == EBUSY));
	VERIFY3S(done, >=, 0);	/* any other error is a bug here */
}

static void
put(io_t *io)
{
	(void) pthread_mutex_lock(&ring.submit_lock);
	unsigned tail = *ring.sq_tail;
	/* each thread enters the kernel after this, so there is room soon */
	while (tail - __atomic_load_n(ring.sq_head, __ATOMIC_ACQUIRE) >=
	    ENTRIES)
		(void) enter(ENTRIES, 0);
	fill(&ring.sqes[tail & *ring.sq_mask], io);
	__atomic_store_n(ring.sq_tail, tail + 1, __ATOMIC_RELEASE);
	(void) pthread_mutex_unlock(&ring.submit_lock);
}

static int
take_completed(reap_t *out)
{
	int n = 0;

	(void) pthread_mutex_lock(&ring.reap_lock);
	unsigned head = *ring.cq_head;
	while (n < REAP_MAX &&
	    head != __atomic_load_n(ring.cq_tail, __ATOMIC_ACQUIRE)) {
		struct io_uring_cqe *c = &ring.cqes[head++ & *ring.cq_mask];
		out[n++] = (reap_t){ (io_t *)(uintptr_t)c->user_data, c->res };
	}
	__atomic_store_n(ring.cq_head, head, __ATOMIC_RELEASE);
	(void) pthread_mutex_unlock(&ring.reap_lock);
	return (n);
}

/*
 * Since Linux 6.5 a wait in io_uring_enter counts as iowait, also when nothing
 * is under way (current_pending_io). A node would look as if its disks hung.
 * poll also reports completions that had no room in the ring. Only entering
 * brings them there (io_uring_poll).
 */
static int
take(reap_t *out, int wait)
{
	struct pollfd completions = { ring.fd, POLLIN };
	int n = take_completed(out);

	if (n == 0 && wait && poll(&completions, 1, -1) > 0 &&
	    (n = take_completed(out)) == 0)
		(void) enter(0, IORING_ENTER_GETEVENTS);
	return (n);
}

static const kernel_queue_t uring = { put, submit_all, take };

int
uring_start(void)
{
	struct io_uring_params p = { .flags = IORING_SETUP_CQSIZE,
	    .cq_entries = COMPLETIONS };

	ring.fd = syscall(__NR_io_uring_setup, ENTRIES, &p);
	if (ring.fd < 0)
		return (errno);
	/* Linux 5.7: plain reads and writes, and no completion is dropped */
	int e = p.features & IORING_FEAT_FAST_POLL ? map_rings(&p) : ENOSYS;
	if (e == 0)
		reaper_start(&uring);
	return (e);
}
