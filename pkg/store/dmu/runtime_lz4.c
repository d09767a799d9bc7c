//go:build caskzfs

/*
 * ZFS's lz4 by liblz4, which is faster than the version of 2012 in ZFS. The
 * format is the same: a length of four bytes, the most significant one first,
 * and one LZ4 block. Data that looks like noise is not compressed: for
 * encrypted data the attempt would cost more than the rest of a small write.
 */
#include "runtime.h"
#include <sys/zio_compress.h>
#include <endian.h>
#include <lz4.h>

#define	HEADER		4	/* the length */
#define	SAMPLE		16	/* bytes at each of SAMPLES places: */
#define	SAMPLES		8	/* few enough to cost little */
#define	NOISE_PAIRS	62	/* noise has 32 on average, text 250 and more */

/*
 * Do all values of a byte occur about equally often? This counts pairs of equal
 * bytes among the 128 that it looks at. In noise the standard deviation is 6.
 */
static int
is_noise(const uint8_t *p, size_t len)
{
	uint16_t seen[256] = { 0 };
	size_t apart = len / SAMPLES;
	uint32_t pairs = 0;

	if (apart < SAMPLE)
		return (0);
	for (int i = 0; i < SAMPLES; i++)
		__builtin_prefetch(p + i * apart);
	for (int i = 0; i < SAMPLES; i++, p += apart) {
		for (int k = 0; k < SAMPLE; k++)
			pairs += seen[p[k]]++;
	}
	return (pairs < NOISE_PAIRS);
}

/* Returns s_len when it does not fit into d_len bytes. */
static size_t
zfs_lz4_compress_buf(void *s_start, void *d_start, size_t s_len, size_t d_len,
    int level)
{
	char *d = d_start;

	(void) level;
	if (is_noise(s_start, s_len))
		return (s_len);
	int n = LZ4_compress_fast(s_start, d + HEADER, s_len, d_len - HEADER,
	    1);
	if (n <= 0)
		return (s_len);
	uint32_t be = htobe32(n);
	memcpy(d, &be, HEADER);
	return (n + HEADER);
}

/* The length of the LZ4 block; 0 when it is not within len bytes. */
static uint32_t
block_length(const void *packed, size_t len)
{
	uint32_t n;

	memcpy(&n, packed, HEADER);
	n = be32toh(n);
	return (n <= len - HEADER ? n : 0);
}

static int
zfs_lz4_decompress_buf(void *s_start, void *d_start, size_t s_len,
    size_t d_len, int level)
{
	(void) level;
	return (LZ4_decompress_safe((char *)s_start + HEADER, d_start,
	    block_length(s_start, s_len), d_len) != d_len);
}

ZFS_COMPRESS_WRAP_DECL(zfs_lz4_compress)
ZFS_DECOMPRESS_WRAP_DECL(zfs_lz4_decompress)

int
lz4_unpack_start(const char *packed, size_t len, void *to, int n)
{
	return (LZ4_decompress_safe_partial(packed + HEADER, to,
	    block_length(packed, len), n, n) == n ? 0 : EIO);
}
