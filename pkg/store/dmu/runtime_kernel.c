//go:build caskzfs

/*
 * What ZFS asks the kernel for, in place of libzpool's versions. Those are made
 * for tests: they simulate a machine that is short of memory now and then.
 */
#include "runtime_impl.h"
#include <sys/abd_impl.h>
#include <sys/arc_impl.h>

uint64_t cache_bytes;

/* The ARC has a fixed bound here, so memory is never short. */
int64_t
arc_available_memory(void)
{
	return (INT64_MAX);
}

uint64_t
arc_free_memory(void)
{
	return (8ULL << 30);	/* more than any ARC here asks for */
}

/*
 * ZFS makes the hash tables of the ARC and of the dbufs for 8 KiB blocks in
 * half of this memory. With that of the machine they have 144 MiB in each
 * process of a machine of 256 GiB, outside of every bound, and random inserts
 * touch all of it.
 */
uint64_t
arc_all_memory(void)
{
	return (MAX(256ULL << 20, 4 * cache_bytes));
}

/* The data of a block is in one piece, not in pages. */
boolean_t
abd_size_alloc_linear(size_t size)
{
	(void) size;
	return (B_TRUE);
}

/*
 * ZFS ends the process when it cannot continue. A process that ends like this
 * at each start has a damaged extent, and this text is the only trace.
 */
void
vpanic(const char *format, va_list args)
{
	(void) fprintf(stderr, "panic: ");
	(void) vfprintf(stderr, format, args);
	(void) fprintf(stderr, "\nZFS cannot go on with this extent; if that "
	    "comes again, replace the replica\n");
	abort();
}

void
libspl_assertf(const char *file, const char *func, int line, const char *format,
    ...)
{
	va_list args;

	(void) fprintf(stderr, "ASSERT at %s:%d:%s()\n", file, line, func);
	va_start(args, format);
	vpanic(format, args);
}

/* All that libzpool needs of libzutil, for debug messages. */
const char *
zfs_basename(const char *path)
{
	return (basename(path));
}

/* xorshift: libzpool reads /dev/urandom each time. */
int
random_get_pseudo_bytes(uint8_t *p, size_t n)
{
	static __thread uint64_t s;

	if (s == 0) {
		struct timespec t;
		(void) clock_gettime(CLOCK_MONOTONIC, &t);
		s = (t.tv_nsec * 0x9e3779b97f4a7c15ULL) ^ (uintptr_t)&s;
	}
	while (n > 0) {
		size_t k = n < sizeof (s) ? n : sizeof (s);
		s ^= s << 13;
		s ^= s >> 7;
		s ^= s << 17;
		memcpy(p, &s, k);
		p += k;
		n -= k;
	}
	return (0);
}
