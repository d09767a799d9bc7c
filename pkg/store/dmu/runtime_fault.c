//go:build caskzfs

/* For tests: calls on the files of extents that fail. */
#include "runtime_impl.h"
#include <sys/stat.h>

enum { FAULT_WRITE = 1, FAULT_READ = 2, FAULT_FLUSH = 4, FAULT_FULL = 8,
	FAULT_TRIM = 16, FAULT_LOOK = 32, FAULT_QUOTA = 64, FAULT_DATA = 128,
	FAULT_ONE_FLUSH = 256 };

static volatile int fault;

/* A sector that cannot be read until it is written. Disks then replace it. */
static struct {
	int error;		/* atomic; 0: there is none */
	uint64_t off;
	struct stat64 file;
} bad;

void
cask_file_fault(int kinds)
{
	__atomic_store_n(&fault, kinds, __ATOMIC_SEQ_CST);
}

void
cask_bad_sector(int fd, uint64_t off, int error)
{
	__atomic_store_n(&bad.error, 0, __ATOMIC_SEQ_CST);
	VERIFY0(fstat64(fd, &bad.file));
	bad.off = off;
	__atomic_store_n(&bad.error, error, __ATOMIC_SEQ_CST);
}

static int
now(int kinds)
{
	return (__atomic_load_n(&fault, __ATOMIC_RELAXED) & kinds);
}

int
fault_trims(void)
{
	return (now(FAULT_TRIM));
}

void
fault_pause(void)
{
	if (now(FAULT_LOOK))
		(void) usleep(300);
}

int
fault_sector(const io_t *io)
{
	int error = __atomic_load_n(&bad.error, __ATOMIC_ACQUIRE);
	struct stat64 st;

	if (error == 0 || io->kind == IO_FLUSH || io->off > bad.off ||
	    io->off + io->len <= bad.off || fstat64(io->fd, &st) != 0 ||
	    st.st_dev != bad.file.st_dev || st.st_ino != bad.file.st_ino)
		return (0);
	if (io->kind == IO_READ)
		return (error);
	__atomic_store_n(&bad.error, 0, __ATOMIC_RELEASE);
	return (0);
}

int
fault_call(const io_t *io)
{
	static const int bit[] = { [IO_WRITE] = FAULT_WRITE,
		[IO_READ] = FAULT_READ, [IO_FLUSH] = FAULT_FLUSH };

	if (io->kind == IO_WRITE && io->off >= EXTENT_LABELS) {
		if (now(FAULT_FULL))
			return (ENOSPC);
		if (now(FAULT_QUOTA))
			return (EDQUOT);
		if (now(FAULT_DATA))
			return (EIO);
	}
	if (io->kind == IO_FLUSH && now(FAULT_ONE_FLUSH) &&
	    __atomic_exchange_n(&fault, 0, __ATOMIC_SEQ_CST) != 0) {
		(void) sleep(2);
		return (EIO);
	}
	return (now(bit[io->kind]) ? EIO : 0);
}
