//go:build caskzfs

/*
 * ZFS's file vdev on our own I/O engines, in place of libzpool's, which needs a
 * thread for each I/O, goes through the page cache and punches no holes.
 */
#include "runtime_impl.h"
#include <sys/vdev_impl.h>
#include <sys/abd.h>

/*
 * A zio as a request. ZFS joins small zios to large ones. Their parts are read
 * and written in place: a copy would need fresh memory each time.
 */
typedef struct {
	io_t io;
	zio_t *zio;
	char *copy;		/* NULL: zio's data is used in place */
	extent_t *extent;
	struct iovec iov[];
} vdev_io_t;

#define	MAX_PARTS	256	/* the largest zio, in sectors of 4 KiB */

typedef struct {
	struct iovec iov[MAX_PARTS];
	int n;
} parts_t;

static int
vdev_extent_open(vdev_t *vd, uint64_t *psize, uint64_t *max_psize,
    uint64_t *logical_ashift, uint64_t *physical_ashift, cred_t *cred)
{
	extent_t *x = vd->vdev_tsd;
	int e = 0;

	(void) cred;
	vd->vdev_nonrot = B_TRUE;
	vd->vdev_has_trim = B_FALSE;	/* runtime_trim.c does it */
	vd->vdev_has_securetrim = B_FALSE;
	if (x == NULL) {	/* else only the size is looked up again */
		x = kmem_zalloc(sizeof (*x), KM_SLEEP);
		e = extent_open(x, vd->vdev_path,
		    spa_mode(vd->vdev_spa) & SPA_MODE_WRITE);
		vd->vdev_tsd = x;
	}
	if (e == 0)
		e = extent_size(x, &x->size);
	if (e != 0) {
		vd->vdev_stat.vs_aux = VDEV_AUX_OPEN_FAILED;
		return (e);
	}
	*max_psize = *psize = x->size;
	*logical_ashift = SPA_MINBLOCKSHIFT;
	*physical_ashift = SPA_MINBLOCKSHIFT;
	return (0);
}

static void
vdev_extent_close(vdev_t *vd)
{
	extent_t *x = vd->vdev_tsd;

	if (vd->vdev_reopening || x == NULL)
		return;
	extent_close(x);
	vd->vdev_delayed_close = B_FALSE;
	kmem_free(x, sizeof (*x));
	vd->vdev_tsd = NULL;
}

/*
 * Does this error of a read say that the disk cannot read a sector? Then one
 * block is damaged, as with a wrong checksum. The other errors of the kernel's
 * block layer (blk_status_to_errno) are about the whole disk or the file.
 */
static int
is_bad_sector(int error)
{
	switch (error) {
	case EIO:		/* any reason; the page cache has no other */
	case ENODATA:		/* the medium */
	case EREMOTEIO:		/* the device */
	case EILSEQ:		/* protection data that does not match */
	case ETIMEDOUT:		/* the disk was still trying */
		return (1);
	}
	return (0);
}

/*
 * The error of a failed read for ZFS. A bad sector is not remembered as a
 * failure of the extent, unless ZFS reads to find out whether the disk works
 * (vdev_probe).
 */
static int
read_failed(const vdev_io_t *v, int error)
{
	int sector = is_bad_sector(error);

	if (!sector || (v->zio->io_flags & ZIO_FLAG_PROBE))
		extent_failed(v->extent, IO_READ, error);
	/*
	 * never EBADE, another host's reservation: in ZFS it means a wrong
	 * checksum
	 */
	return (sector ? EIO : ENXIO);
}

static void
finished(io_t *io, int error)
{
	vdev_io_t *v = (vdev_io_t *)io;
	zio_t *zio = v->zio;

	if (error == 0)
		error = fault_call(io);
	undo_end(io, error);
	if (error != 0 && io->kind == IO_READ)
		error = read_failed(v, error);
	else if (error != 0)
		extent_failed(v->extent, io->kind, error);
	if (v->copy != NULL && io->kind == IO_READ)
		abd_copy_from_buf(zio->io_abd, v->copy, zio->io_size);
	free(v->copy);
	free(v);
	zio->io_error = error;
	zio_interrupt(zio);
}

static int
add_part(void *buf, size_t len, void *arg)
{
	parts_t *p = arg;

	if (p->n > 0) {
		struct iovec *last = &p->iov[p->n - 1];
		if ((char *)last->iov_base + last->iov_len == buf) {
			last->iov_len += len;
			return (0);
		}
	}
	if (p->n == MAX_PARTS)
		return (E2BIG);
	p->iov[p->n++] = (struct iovec){ buf, len };
	return (0);
}

/* O_DIRECT and the cipher need aligned memory. Nearly all of ZFS's is. */
static int
aligned(const parts_t *p)
{
	for (int i = 0; i < p->n; i++) {
		if ((uintptr_t)p->iov[i].iov_base % SPA_MINBLOCKSIZE != 0 ||
		    (p->n > 1 && p->iov[i].iov_len % EXTENT_ALIGN != 0))
			return (0);
	}
	return (1);
}

/* A request for zio's data in place, or for a copy of it. */
static vdev_io_t *
request(zio_t *zio, io_kind_t kind)
{
	const extent_t *x = zio->io_vd->vdev_tsd;
	int strict = x->direct || x->cipher != NULL;
	char *copy = NULL;
	parts_t p;

	p.n = 0;
	if (kind != IO_FLUSH && (abd_iterate_func(zio->io_abd, 0, zio->io_size,
	    add_part, &p) != 0 || (strict && !aligned(&p)))) {
		VERIFY0(posix_memalign((void **)&copy, EXTENT_ALIGN,
		    zio->io_size));
		if (kind == IO_WRITE)
			abd_copy_to_buf(copy, zio->io_abd, zio->io_size);
		p.iov[0] = (struct iovec){ copy, zio->io_size };
		p.n = 1;
	}
	vdev_io_t *v = calloc(1, sizeof (*v) + p.n * sizeof (p.iov[0]));
	VERIFY3P(v, !=, NULL);
	memcpy(v->iov, p.iov, p.n * sizeof (p.iov[0]));
	v->copy = copy;
	v->io.iov = v->iov;
	v->io.parts = p.n;
	return (v);
}

/*
 * Was the file cut off? Then ZFS must not write the labels at its end: the file
 * would get its length back, with a hole in it that is not noticed.
 */
static int
cut_off(const io_t *io, const extent_t *x)
{
	uint64_t size;

	if (io->kind != IO_WRITE || io->off + EXTENT_LABELS < x->size)
		return (0);
	int e = extent_size(x, &size);
	return (e == 0 && size < x->size ? ENXIO : e);
}

/* Not 0: this thread reads itself. See io_stay. */
static __thread int staying;

void
io_stay(void)
{
	staying++;
}

void
io_leave(void)
{
	staying--;
}

int
io_stays(void)
{
	return (staying > 0);
}

/* Has this thread nothing else to do until zio is done? */
static int
waits_for(const zio_t *zio)
{
	if (zio->io_priority == ZIO_PRIORITY_SYNC_READ)
		return (staying);
	return (zio->io_priority == ZIO_PRIORITY_SYNC_WRITE &&
	    inline_writes_log());
}

/*
 * Do it on this thread and run what follows. I/O of others in it goes to the
 * engine.
 */
static void
do_here(io_t *io)
{
	taskq_ent_t tasks;
	int outer = staying;

	staying = 0;
	inline_completions_begin(&tasks);
	io_here(io);
	inline_completions_run();
	inline_completions_end();
	staying = outer;
}

static void
start(zio_t *zio, io_kind_t kind)
{
	vdev_io_t *v = request(zio, kind);

	v->zio = zio;
	v->extent = zio->io_vd->vdev_tsd;
	v->io.kind = kind;
	v->io.fd = v->extent->fd;
	v->io.vhost = v->extent->vhost;
	v->io.cipher = v->extent->cipher;
	v->io.done = finished;
	if (kind != IO_FLUSH) {
		v->io.off = zio->io_offset;
		v->io.len = zio->io_size;
	}
	undo_begin(&v->io);
	int e = fault_call(&v->io);
	if (e == 0)
		e = fault_sector(&v->io);
	if (e == 0)
		e = cut_off(&v->io, v->extent);
	if (e != 0)
		finished(&v->io, e);
	else if (waits_for(zio))
		do_here(&v->io);
	else
		io_submit(&v->io);
}

static void
vdev_extent_io_start(zio_t *zio)
{
	vdev_t *vd = zio->io_vd;

	switch (zio->io_type) {
	case ZIO_TYPE_FLUSH:
		if (vdev_readable(vd)) {
			start(zio, IO_FLUSH);
			return;
		}
		zio->io_error = ENXIO;
		break;
	case ZIO_TYPE_TRIM:
		zio->io_error = ENOTSUP;
		break;
	default:
		start(zio, zio->io_type == ZIO_TYPE_READ ? IO_READ : IO_WRITE);
		return;
	}
	zio_interrupt(zio);
}

static void
vdev_extent_io_done(zio_t *zio)
{
	(void) zio;
}

static void
vdev_extent_hold(vdev_t *vd)
{
	(void) vd;
}

vdev_ops_t vdev_file_ops = {
	.vdev_op_open = vdev_extent_open,
	.vdev_op_close = vdev_extent_close,
	.vdev_op_psize_to_asize = vdev_default_asize,
	.vdev_op_asize_to_psize = vdev_default_psize,
	.vdev_op_min_asize = vdev_default_min_asize,
	.vdev_op_io_start = vdev_extent_io_start,
	.vdev_op_io_done = vdev_extent_io_done,
	.vdev_op_hold = vdev_extent_hold,
	.vdev_op_rele = vdev_extent_hold,
	.vdev_op_xlate = vdev_default_xlate,
	.vdev_op_type = VDEV_TYPE_FILE,
	.vdev_op_leaf = B_TRUE,
};
