//go:build caskzfs

/* Requests to extents' files, and how many of them there were. */
#include "runtime_impl.h"

static uint64_t begun, ended;
static uint64_t count[IO_FLUSH + 1], written;

void
io_began(void)
{
	(void) __atomic_add_fetch(&begun, 1, __ATOMIC_RELAXED);
}

void
io_ended(void)
{
	(void) __atomic_add_fetch(&ended, 1, __ATOMIC_RELAXED);
}

void
io_count(const io_t *io)
{
	io_began();
	(void) __atomic_add_fetch(&count[io->kind], 1, __ATOMIC_RELAXED);
	if (io->kind == IO_WRITE)
		(void) __atomic_add_fetch(&written, io->len, __ATOMIC_RELAXED);
}

void
cask_io_state(uint64_t *words)
{
	words[1] = __atomic_load_n(&ended, __ATOMIC_RELAXED);
	words[0] = __atomic_load_n(&begun, __ATOMIC_RELAXED);
}

void
cask_io_counts(uint64_t *words)
{
	for (int i = 0; i <= IO_FLUSH; i++)
		words[i] = __atomic_load_n(&count[i], __ATOMIC_RELAXED);
	words[IO_FLUSH + 1] = __atomic_load_n(&written, __ATOMIC_RELAXED);
}

/* Drop the first n bytes of what is left. */
static void
advance(io_t *io, size_t n)
{
	io->off += n;
	for (; n > 0 && n >= io->iov->iov_len; io->iov++, io->parts--)
		n -= io->iov->iov_len;
	if (n > 0) {
		io->iov->iov_base = (char *)io->iov->iov_base + n;
		io->iov->iov_len -= n;
	}
}

static int
end(io_t *io, int error)
{
	io_ended();
	io->done(io, error);
	return (1);
}

static void
do_rest(io_t *io)
{
	while (!io_progress(io, io_call(io)))
		;
}

int
io_progress(io_t *io, int result)
{
	if (result < 0)
		return (full_wait(io, -result, do_rest) || end(io, -result));
	if (io->kind != IO_FLUSH) {
		if (result == 0)	/* the file is shorter than its pool */
			return (end(io, io->kind == IO_READ ? ENXIO : ENOSPC));
		advance(io, result);
		if (io->parts > 0)
			return (0);
	}
	return (end(io, 0));
}

int
io_call(io_t *io)
{
	ssize_t n;

	if (io->vhost != NULL)
		return (vhost_call(io));
	do {
		switch (io->kind) {
		case IO_READ:
			n = preadv64(io->fd, io->iov, io->parts, io->off);
			break;
		case IO_WRITE:
			n = pwritev64v2(io->fd, io->iov, io->parts, io->off,
			    io->stable ? RWF_DSYNC : 0);
			break;
		default:
			n = fdatasync(io->fd);
		}
	} while (n < 0 && errno == EINTR);
	return (n < 0 ? -errno : n);
}

void
io_here(io_t *io)
{
	io_count(io);
	do_rest(cipher_wrap(io));
}

int
io_now(io_t *io)
{
	io_count(io);
	int n = io_call(io);
	io_ended();
	return (n < 0 ? -n : 0);
}
