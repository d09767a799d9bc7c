//go:build caskzfs

/*
 * Transfers to and from a pool's extent that are no zios: the caller owns the
 * space. A write that fails suspends the pool, as one of ZFS does.
 */
#include "runtime_impl.h"
#include <sys/vdev_impl.h>

typedef struct {
	pthread_mutex_t lock;
	pthread_cond_t ended;
	int left;		/* requests */
	int error;		/* the first one */
} transfer_t;

typedef struct {
	io_t io;
	transfer_t *of;
} direct_io_t;

/* A request like kind from off on. iov has room for its parts. */
static io_t
begin_request(const extent_t *x, io_t kind, uint64_t off, struct iovec *iov)
{
	kind.fd = x->fd;
	kind.vhost = x->vhost;
	kind.cipher = x->cipher;
	kind.off = VDEV_LABEL_START_SIZE + off;
	kind.iov = iov;
	return (kind);
}

static void
add_part(io_t *io, piece_t piece)
{
	io->iov[io->parts++] = (struct iovec){ piece.data, piece.len };
	io->len += piece.len;
}

static void
request_done(io_t *io, int error)
{
	transfer_t *t = ((direct_io_t *)io)->of;

	if (error == 0)
		error = fault_call(io);
	undo_end(io, error);
	(void) pthread_mutex_lock(&t->lock);
	if (t->error == 0)
		t->error = error;
	if (--t->left == 0)
		(void) pthread_cond_signal(&t->ended);
	(void) pthread_mutex_unlock(&t->lock);
}

static void
start_request(io_t *io, int alone)
{
	undo_begin(io);
	int e = fault_call(io);
	if (e == 0)
		e = fault_sector(io);
	if (e != 0)
		io->done(io, e);
	else if (alone)
		io_here(io);
	else
		io_submit(io);
}

/*
 * Do all pieces at once, each like kind, and wait for them. Those that follow
 * each other on the disk are one request.
 */
static int
transfer_pieces(const extent_t *x, io_t kind, const pieces_t *p)
{
	transfer_t t = { PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER };
	direct_io_t *all = malloc((p->n + 1) * sizeof (*all));
	struct iovec iov[PIECES_MAX];
	int n = 0;

	VERIFY3P(all, !=, NULL);
	kind.done = request_done;
	for (int i = 0; i < p->n; i++) {
		const piece_t *at = &p->of[i];
		if (i == 0 || at[-1].off + at[-1].len != at->off) {
			all[n++] = (direct_io_t){
			    begin_request(x, kind, at->off, &iov[i]), &t };
		}
		add_part(&all[n - 1].io, *at);
	}
	t.left = n;
	io_gather();
	for (int i = 0; i < n; i++)
		start_request(&all[i].io, n == 1);
	io_release();
	(void) pthread_mutex_lock(&t.lock);
	while (t.left > 0)
		(void) pthread_cond_wait(&t.ended, &t.lock);
	(void) pthread_mutex_unlock(&t.lock);
	free(all);
	return (t.error);
}

void
pieces_add(pieces_t *p, uint64_t off, char *data, uint64_t len)
{
	piece_t *last = &p->of[MAX(p->n, 1) - 1];

	if (p->n > 0 && last->off + last->len == off &&
	    last->data + last->len == data) {
		last->len += len;
		return;
	}
	VERIFY3S(p->n, <, PIECES_MAX);
	p->of[p->n++] = (piece_t){ off, data, len };
}

/* NULL: ZFS has given it up. */
static const extent_t *
extent_of(spa_t *spa)
{
	return (spa->spa_root_vdev->vdev_child[0]->vdev_tsd);
}

/* The extent stays open until leave_extent. */
static const extent_t *
enter_extent(spa_t *spa)
{
	spa_config_enter(spa, SCL_ZIO, spa, RW_READER);
	return (extent_of(spa));
}

static void
leave_extent(spa_t *spa)
{
	spa_config_exit(spa, SCL_ZIO, spa);
}

int
direct_read(spa_t *spa, const pieces_t *p)
{
	const extent_t *x = enter_extent(spa);
	int e = x == NULL ? ENXIO :
	    transfer_pieces(x, (io_t){ .kind = IO_READ }, p);

	leave_extent(spa);
	return (e);
}

typedef struct {
	io_t io;
	struct iovec iov;
	spa_t *spa;
	int here;		/* the caller's thread does all of it */
	int error;
	taskq_ent_t task;
	void (*then)(void *, int);
	void *arg;
} started_t;

static void
read_ended(void *arg)
{
	started_t s = *(started_t *)arg;

	free(arg);
	leave_extent(s.spa);
	s.then(s.arg, s.error);
}

/* What follows runs where ZFS ends its own reads: it may begin one of them. */
static void
read_done(io_t *io, int error)
{
	started_t *s = (started_t *)io;

	s->error = error != 0 ? error : fault_call(io);
	if (s->here) {
		read_ended(s);
		return;
	}
	taskq_init_ent(&s->task);
	taskq_dispatch_ent(s->spa->spa_zio_taskq[ZIO_TYPE_READ]
	    [ZIO_TASKQ_INTERRUPT].stqs_taskq[0], read_ended, s, 0, &s->task);
}

/*
 * This may run where another read ends, with further ones next in line. ZFS
 * waits for those when it wants the extent for itself. So this must not wait.
 */
void
direct_read_start(spa_t *spa, piece_t piece, void (*then)(void *, int),
    void *arg)
{
	if (!spa_config_tryenter(spa, SCL_ZIO, spa, RW_READER)) {
		then(arg, EAGAIN);
		return;
	}
	const extent_t *x = extent_of(spa);
	started_t *s = malloc(sizeof (*s));
	VERIFY3P(s, !=, NULL);
	*s = (started_t){ .spa = spa, .here = io_stays(), .error = ENXIO,
	    .then = then, .arg = arg };
	if (x == NULL) {
		read_ended(s);
		return;
	}
	s->io = begin_request(x, (io_t){ .kind = IO_READ, .done = read_done },
	    piece.off, &s->iov);
	add_part(&s->io, piece);
	start_request(&s->io, s->here);
}

/* One write to a file can be stable by itself. With FUA it needs no flush. */
static int
write_to(const extent_t *x, const pieces_t *p, int stable)
{
	int itself = stable && p->n == 1 && x->vhost == NULL;
	int e = transfer_pieces(x,
	    (io_t){ .kind = IO_WRITE, .stable = itself }, p);

	if (e != 0) {
		extent_failed(x, IO_WRITE, e);
		return (CASK_SUSPENDED);
	}
	if (!stable)
		return (0);
	return (itself ? extent_flushed(x) : extent_flush(x));
}

int
direct_write(spa_t *spa, const pieces_t *p, int stable)
{
	if (spa_suspended(spa))
		return (CASK_SUSPENDED);
	const extent_t *x = enter_extent(spa);
	int e = x == NULL ? CASK_SUSPENDED : write_to(x, p, stable);
	leave_extent(spa);
	if (e == CASK_SUSPENDED)
		zio_suspend(spa, NULL, ZIO_SUSPEND_IOERR);
	return (e);
}
