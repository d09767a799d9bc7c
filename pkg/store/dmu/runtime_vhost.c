//go:build caskzfs

/*
 * The ring of a vhost-user disk. Go connects (vhost.go), and lends a thread that
 * takes the answers. Any thread submits.
 *
 * A request waits in a list, or has a slot: three descriptors and a buffer in
 * the shared memory. Data is copied, so the back end sees nothing else of this
 * process. When the connection ends, requests go back to the list.
 */
#include "runtime_impl.h"
#include <linux/virtio_ring.h>
#include <poll.h>
#include <semaphore.h>
#include <sys/eventfd.h>

#if __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
#error "virtio 1 is little-endian"
#endif

#define	SLOTS	64		/* the bits of free */
#define	CHAIN	3		/* descriptors of a slot */
#define	POLL_NS	(200 * 1000)	/* after the last answer */

struct cask_vhost {
	pthread_mutex_t lock;
	uint64_t size;		/* atomic */
	int error;		/* not 0: all requests fail with it */
	io_t *first, **last;	/* wait for a slot */
	uint64_t free;		/* 0 without a connection */
	io_t *sent[SLOTS];
	cask_ring ring;
	struct vring_avail *avail;
	struct vring_used *used;
	virtio_slot_t *slots;
	uint16_t offered, taken;
};

cask_vhost *
cask_vhost_new(void)
{
	cask_vhost *v = calloc(1, sizeof (*v));

	VERIFY3P(v, !=, NULL);
	VERIFY0(pthread_mutex_init(&v->lock, NULL));
	v->last = &v->first;
	return (v);
}

uint64_t
vhost_size(cask_vhost *v)
{
	return (__atomic_load_n(&v->size, __ATOMIC_ACQUIRE));
}

static void
append_locked(cask_vhost *v, io_t *io)
{
	io->next = NULL;
	*v->last = io;
	v->last = &io->next;
}

static io_t *
next_locked(cask_vhost *v)
{
	io_t *io = v->first;

	if (io != NULL && (v->first = io->next) == NULL)
		v->last = &v->first;
	return (io);
}

/* What the back end writes comes last. With SCSI, data follows the answer. */
static void
describe_locked(cask_vhost *v, int slot, const io_t *io)
{
	virtio_slot_t *s = &v->slots[slot];
	virtio_sizes_t n = virtio_encode(s, io, &v->ring);
	struct vring_desc *d = (struct vring_desc *)v->ring.memory, part[CHAIN];
	const char *base = v->ring.memory;
	int reads = io->kind == IO_READ, parts = n.data > 0 ? 3 : 2;
	int data = n.data == 0 || (reads && v->ring.scsi_block != 0) ? 2 : 1;

	part[0] = (struct vring_desc){ s->request - base, n.request };
	part[data] = (struct vring_desc){ s->data - base, n.data,
	    reads ? VRING_DESC_F_WRITE : 0 };
	part[3 - data] = (struct vring_desc){ s->answer - base, n.answer,
	    VRING_DESC_F_WRITE };
	for (int i = 0; i < parts - 1; i++) {
		part[i].flags |= VRING_DESC_F_NEXT;
		part[i].next = slot * CHAIN + i + 1;
	}
	memcpy(&d[slot * CHAIN], part, parts * sizeof (part[0]));
}

/* Give free slots to requests that wait, and tell the back end. */
static void
send_locked(cask_vhost *v)
{
	if (v->free == 0 || v->first == NULL)
		return;
	do {
		int slot = __builtin_ctzll(v->free);
		v->free &= v->free - 1;
		describe_locked(v, slot, v->sent[slot] = next_locked(v));
		v->avail->ring[v->offered++ % v->ring.entries] = slot * CHAIN;
	} while (v->free != 0 && v->first != NULL);
	__atomic_store_n(&v->avail->idx, v->offered, __ATOMIC_SEQ_CST);
	if (!(__atomic_load_n(&v->used->flags, __ATOMIC_SEQ_CST) &
	    VRING_USED_F_NO_NOTIFY))
		(void) eventfd_write(v->ring.kick, 1);
}

void
vhost_submit(io_t *io)
{
	cask_vhost *v = io->vhost;

	(void) pthread_mutex_lock(&v->lock);
	int e = v->error;
	int done = e != 0 || (io->kind == IO_FLUSH && v->ring.durable) ||
	    (io->kind == IO_DISCARD && !v->ring.discard);
	if (!done) {
		append_locked(v, io);
		send_locked(v);
	}
	(void) pthread_mutex_unlock(&v->lock);
	if (done)
		(void) io->progress(io, -e);
}

typedef struct {
	io_t io;
	sem_t answered;
	int result;
} call_t;

static int
answered(io_t *io, int result)
{
	call_t *c = (call_t *)io;

	c->result = result;
	VERIFY0(sem_post(&c->answered));
	return (1);
}

int
vhost_call(const io_t *io)
{
	call_t c = { .io = *io };

	c.io.progress = answered;
	VERIFY0(sem_init(&c.answered, 0, 0));
	vhost_submit(&c.io);
	while (sem_wait(&c.answered) != 0)
		;
	return (c.result);
}

static int
has_answer(cask_vhost *v)
{
	return (__atomic_load_n(&v->used->idx, __ATOMIC_SEQ_CST) != v->taken);
}

/* Returns EPROTO when the answer is to no request. */
static int
take_answer(cask_vhost *v)
{
	uint32_t id = __atomic_load_n(
	    &v->used->ring[v->taken++ % v->ring.entries].id, __ATOMIC_RELAXED);
	uint32_t slot = id / CHAIN;
	int result = 0;

	(void) pthread_mutex_lock(&v->lock);
	io_t *io = slot < SLOTS && id % CHAIN == 0 ? v->sent[slot] : NULL;
	if (io != NULL) {
		result = virtio_decode(&v->slots[slot], io, &v->ring);
		v->sent[slot] = NULL;
		v->free |= 1ULL << slot;
		send_locked(v);
	}
	(void) pthread_mutex_unlock(&v->lock);
	if (io == NULL)
		return (EPROTO);
	if (result == -EAGAIN || !io->progress(io, result))
		vhost_submit(io);
	return (0);
}

/* Poll for a short time, in which the back end need not signal. */
static void
spin(cask_vhost *v)
{
	hrtime_t end = gethrtime() + POLL_NS;

	__atomic_store_n(&v->avail->flags, VRING_AVAIL_F_NO_INTERRUPT,
	    __ATOMIC_RELAXED);
	while (!has_answer(v) && gethrtime() < end)
		(void) sched_yield();
	__atomic_store_n(&v->avail->flags, 0, __ATOMIC_SEQ_CST);
}

/* Returns 0 when the connection has ended. */
static int
await_answer(cask_vhost *v)
{
	struct pollfd p[] = { { v->ring.call, POLLIN },
	    { v->ring.socket, POLLIN } };
	eventfd_t n;

	if (v->ring.poll)
		spin(v);
	/* SPDK's signal can fail (rte_vhost_vring_call_nonblock) */
	if (poll(p, 2, has_answer(v) ? 0 : 1000) > 0 && p[0].revents != 0)
		(void) eventfd_read(v->ring.call, &n);
	return (p[1].revents == 0);
}

void
cask_vhost_connect(cask_vhost *v, cask_ring r, uint64_t size)
{
	VERIFY3U(r.entries, >=, SLOTS * CHAIN);
	VERIFY3U(r.bytes, >=, r.free_at + SLOTS * sizeof (virtio_slot_t));
	(void) pthread_mutex_lock(&v->lock);
	v->ring = r;
	v->avail = (struct vring_avail *)(r.memory + r.available_at);
	v->used = (struct vring_used *)(r.memory + r.used_at);
	v->slots = (virtio_slot_t *)(r.memory + r.free_at);
	v->offered = v->taken = 0;
	v->free = ~0ULL;
	__atomic_store_n(&v->size, size, __ATOMIC_RELEASE);
	send_locked(v);
	(void) pthread_mutex_unlock(&v->lock);
}

/*
 * Answers that were given before the end count. A failed flush must not be sent
 * again: the second one could succeed without the data.
 */
int
cask_vhost_serve(cask_vhost *v)
{
	int e = 0;

	for (int open = 1; open && e == 0; ) {
		open = await_answer(v);
		for (int i = 0; i < SLOTS && e == 0 && has_answer(v); i++)
			e = take_answer(v);
	}
	(void) pthread_mutex_lock(&v->lock);
	v->free = 0;
	for (int i = 0; i < SLOTS; i++) {
		if (v->sent[i] != NULL)
			append_locked(v, v->sent[i]);
		v->sent[i] = NULL;
	}
	(void) pthread_mutex_unlock(&v->lock);
	return (e);
}

void
cask_vhost_fail(cask_vhost *v)
{
	for (;;) {
		(void) pthread_mutex_lock(&v->lock);
		v->error = ENXIO;
		io_t *io = next_locked(v);
		(void) pthread_mutex_unlock(&v->lock);
		if (io == NULL)
			return;
		(void) io->progress(io, -ENXIO);
	}
}
