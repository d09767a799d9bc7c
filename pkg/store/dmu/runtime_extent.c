//go:build caskzfs

/*
 * The files of extents, and the first failure of each. After a failed flush it
 * is not known what is stable, but ZFS would continue.
 */
#include "runtime_impl.h"
#include <fcntl.h>
#include <sys/stat.h>

/*
 * What is remembered of a path while the process runs. There is one per pool.
 */
typedef struct path {
	struct path *next;
	char *name;
	int failed[IO_FLUSH + 1];	/* first errno of a kind; atomic */
	int direct;		/* O_DIRECT when it was opened last */
	int fd;			/* -1 while it is closed; atomic */
	cask_vhost *vhost;	/* not NULL: the path is only a name */
	int locked;		/* the descriptor that has the lock, or -1 */
	cipher_t *cipher;	/* not NULL: the file is encrypted */
} path_t;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static path_t *paths;

static path_t *
path_of(const char *name)
{
	(void) pthread_mutex_lock(&lock);
	path_t *p = paths;
	while (p != NULL && strcmp(p->name, name) != 0)
		p = p->next;
	if (p == NULL) {
		p = calloc(1, sizeof (*p));
		VERIFY3P(p, !=, NULL);
		p->name = strdup(name);
		p->fd = p->locked = -1;
		p->next = paths;
		paths = p;
	}
	(void) pthread_mutex_unlock(&lock);
	return (p);
}

void
cask_vhost_name(const char *path, cask_vhost *v)
{
	path_of(path)->vhost = v;
}

void
cask_locked(const char *path, int fd)
{
	path_of(path)->locked = fd;
	file_forget_errors(path);
}

int
cask_use_key(const char *path, const void *key)
{
	path_t *p = path_of(path);

	cipher_release(p->cipher);
	p->cipher = key == NULL ? NULL : cipher_create(key);
	return (key != NULL && p->cipher == NULL ? EINVAL : 0);
}

static int
first_error(path_t *p, io_kind_t kind)
{
	return (__atomic_load_n(&p->failed[kind], __ATOMIC_ACQUIRE));
}

static void
remember(path_t *p, io_kind_t kind, int error)
{
	int none = 0;

	(void) __atomic_compare_exchange_n(&p->failed[kind], &none, error, 0,
	    __ATOMIC_ACQ_REL, __ATOMIC_RELAXED);
}

void
extent_failed(const extent_t *x, io_kind_t kind, int error)
{
	remember(x->path, kind, error);
}

int
file_flush_error(const char *path)
{
	return (first_error(path_of(path), IO_FLUSH));
}

int
cask_io_error(const char *path)
{
	path_t *p = path_of(path);
	int e = first_error(p, IO_WRITE);

	if (e == 0)
		e = first_error(p, IO_FLUSH);
	return (e != 0 ? e : first_error(p, IO_READ));
}

int
cask_direct(const char *path)
{
	return (path_of(path)->direct);
}

void
file_forget_errors(const char *path)
{
	path_t *p = path_of(path);

	for (int i = 0; i <= IO_FLUSH; i++)
		__atomic_store_n(&p->failed[i], 0, __ATOMIC_RELEASE);
}

/* Can fd, opened with O_DIRECT, be read in aligned blocks? */
static int
direct_works(int fd)
{
	void *p;

	if (posix_memalign(&p, EXTENT_ALIGN, EXTENT_ALIGN) != 0)
		return (0);
	ssize_t n = pread64(fd, p, EXTENT_ALIGN, 0);
	free(p);
	return (n == EXTENT_ALIGN);
}

/* Open it without the page cache, where the file system allows that. */
static int
open_file(extent_t *x, const char *path, int writable)
{
	int how = O_CLOEXEC | (writable ? O_RDWR : O_RDONLY);

	x->fd = open64(path, how | O_DIRECT);
	x->direct = x->fd >= 0 && direct_works(x->fd);
	if (x->direct)
		return (0);
	if (x->fd >= 0)
		(void) close(x->fd);
	x->fd = open64(path, how);
	return (x->fd < 0 ? errno : 0);
}

int
extent_open(extent_t *x, const char *path, int writable)
{
	x->path = path_of(path);
	x->vhost = x->path->vhost;
	x->cipher = cipher_hold(x->path->cipher);
	x->fd = -1;
	int e = x->vhost != NULL ? 0 : open_file(x, path, writable);
	x->path->direct = x->direct;
	__atomic_store_n(&x->path->fd, x->fd, __ATOMIC_RELEASE);
	return (e);
}

void
extent_close(extent_t *x)
{
	__atomic_store_n(&x->path->fd, -1, __ATOMIC_RELEASE);
	if (x->fd >= 0)
		(void) close(x->fd);
	cipher_release(x->cipher);
}

static int
flushed(path_t *p, const io_t *io, int e)
{
	if (e == 0)
		e = fault_call(io);
	if (e != 0)
		remember(p, IO_FLUSH, e);
	return (e);
}

static int
flush(path_t *p)
{
	io_t io = { .kind = IO_FLUSH, .vhost = p->vhost,
	    .fd = __atomic_load_n(&p->fd, __ATOMIC_ACQUIRE) };

	undo_begin(&io);
	undo_end(&io, flushed(p, &io, io_now(&io)));
	return (first_error(p, IO_FLUSH));
}

int
file_flush(const char *path)
{
	return (flush(path_of(path)));
}

int
extent_flush(const extent_t *x)
{
	return (flush(x->path));
}

int
extent_flushed(const extent_t *x)
{
	(void) flushed(x->path, &(io_t){ .kind = IO_FLUSH }, 0);
	return (first_error(x->path, IO_FLUSH));
}

int
extent_size(const extent_t *x, uint64_t *size)
{
	struct stat64 st;

	if (x->vhost == NULL && fstat64(x->fd, &st) != 0)
		return (errno);
	*size = x->vhost != NULL ? vhost_size(x->vhost) : st.st_size;
	return (0);
}

int
file_size(const char *path, uint64_t *size)
{
	cask_vhost *v = path_of(path)->vhost;
	struct stat64 st;

	if (v == NULL && stat64(path, &st) != 0)
		return (errno);
	*size = v != NULL ? vhost_size(v) : st.st_size;
	return (0);
}

static int
transfer(const char *path, io_kind_t kind, struct iovec part, uint64_t off)
{
	path_t *p = path_of(path);
	io_t io = { .kind = kind, .fd = p->locked, .vhost = p->vhost,
	    .off = off, .len = part.iov_len, .iov = &part, .parts = 1 };

	if (io.vhost == NULL && kind == IO_READ)	/* ask the disk */
		(void) posix_fadvise(io.fd, off, io.len, POSIX_FADV_DONTNEED);
	int e = fault_sector(&io);
	while (e == 0 && part.iov_len > 0) {
		int n = io_call(&io);
		if (n <= 0) {
			e = n < 0 ? -n : EIO;
			break;
		}
		part.iov_base = (char *)part.iov_base + n;
		part.iov_len -= n;
		io.off += n;
	}
	return (e);
}

int
cask_raw_read(const char *path, void *buf, size_t len, uint64_t off)
{
	return (transfer(path, IO_READ, (struct iovec){ buf, len }, off));
}

int
cask_raw_write(const char *path, void *buf, size_t len, uint64_t off)
{
	return (transfer(path, IO_WRITE, (struct iovec){ buf, len }, off));
}

int
cask_raw_flush(const char *path)
{
	path_t *p = path_of(path);
	io_t io = { .kind = IO_FLUSH, .fd = p->locked, .vhost = p->vhost };

	(void) flushed(p, &io, io_now(&io));
	return (first_error(p, IO_FLUSH));
}

int
file_read(const char *path, void *buf, size_t len, uint64_t off)
{
	io_t io = { .kind = IO_READ, .cipher = path_of(path)->cipher,
	    .off = off, .iov = &(struct iovec){ buf, len }, .parts = 1 };
	int e = cask_raw_read(path, buf, len, off);

	if (e == 0 && io.cipher != NULL)
		cipher_decrypt(&io);
	return (e);
}

static void
discard(cask_vhost *v, uint64_t off, uint64_t end)
{
	for (; off < end; off += VIRTIO_DISCARD) {
		(void) vhost_call(&(io_t){ .kind = IO_DISCARD, .vhost = v,
		    .off = off, .len = MIN(end - off, VIRTIO_DISCARD) });
	}
}

/*
 * A failure does no harm: the range is written or freed again later.
 *
 * Call this on a thread that never writes through io_uring. fallocate waits for
 * direct writes to the file that are under way. In Linux 6.6 such a write of
 * io_uring ends in the thread that submitted it, which would wait for itself
 * (until commit 838b35bb6a89, "io_uring/rw: disable IOCB_DIO_CALLER_COMP").
 */
void
extent_punch(const extent_t *x, uint64_t off, uint64_t len)
{
	const int mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;

	ASSERT(!uring_used());
	if (fault_trims())
		return;
	io_began();
	if (x->vhost != NULL)
		discard(x->vhost, off, off + len);
	else
		(void) fallocate64(x->fd, mode, off, len);
	io_ended();
}
