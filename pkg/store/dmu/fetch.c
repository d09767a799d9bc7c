//go:build caskzfs

/*
 * Reads of one block by its pointer, without a dbuf, the ARC or a zio. Those
 * would cost several times as much as the read. Nothing here reports damage or
 * tries another copy: after an error the caller asks the DMU.
 */
#include "volume.h"
#include <zfs_fletcher.h>

#define	SECTOR	4096	/* of the pool */

int
can_fetch(const blkptr_t *bp, uint64_t size)
{
	return (!BP_IS_HOLE(bp) && !BP_IS_EMBEDDED(bp) && !BP_IS_GANG(bp) &&
	    !BP_USES_CRYPT(bp) && !BP_SHOULD_BYTESWAP(bp) &&
	    DVA_GET_VDEV(&bp->blk_dva[0]) == 0 &&
	    BP_GET_CHECKSUM(bp) == ZIO_CHECKSUM_FLETCHER_4 &&
	    BP_GET_LSIZE(bp) == size && BP_GET_PSIZE(bp) % SECTOR == 0);
}

static int
check_sum(const fetch_t *f)
{
	zio_cksum_t sum;

	fletcher_4_native(f->raw, BP_GET_PSIZE(&f->bp), NULL, &sum);
	return (ZIO_CHECKSUM_EQUAL(sum, f->bp.blk_cksum) ? 0 : ECKSUM);
}

/* Read the block of f->bp as it is on the disk: to raw, or to new memory. */
static void
read_raw(fetch_t *f, char *raw, void (*arrived)(void *, int))
{
	uint64_t size = BP_GET_PSIZE(&f->bp);

	if ((f->raw = raw) == NULL)
		VERIFY0(posix_memalign((void **)&f->raw, SECTOR, size));
	direct_read_start(f->vol->spa, (piece_t){
	    DVA_GET_OFFSET(&f->bp.blk_dva[0]), f->raw, size }, arrived, f);
}

static void
parent_arrived(void *arg, int e)
{
	fetch_t *f = arg;
	blkptr_t children[CHILDREN];

	if (e == 0 && (e = check_sum(f)) == 0 &&
	    (e = block_unpack(&f->bp, f->raw, children)) == 0) {
		parents_keep(&f->vol->parents, f->blkid / CHILDREN, &f->bp,
		    f->raw);
		f->bp = children[f->blkid % CHILDREN];
	}
	free(f->raw);
	f->then(f, e);
}

void
fetch_pointer(fetch_t *f, fetched_t *then)
{
	blkptr_t children[CHILDREN];
	int n = f->to == NULL ? 0 : f->blkid % CHILDREN + 1;

	f->then = then;
	if (BP_IS_HOLE(&f->bp)) {
		then(f, 0);
	} else if (!can_fetch(&f->bp, sizeof (children))) {
		then(f, ENOTSUP);
	} else if (parents_get(&f->vol->parents, f->blkid / CHILDREN, &f->bp,
	    children, n)) {
		if (n > 0)
			f->bp = children[n - 1];
		then(f, 0);
	} else {
		read_raw(f, NULL, parent_arrived);
	}
}

static int
is_raw(const fetch_t *f)
{
	return (BP_GET_COMPRESS(&f->bp) == ZIO_COMPRESS_OFF);
}

static int
unpack_part(const fetch_t *f)
{
	if (f->len == f->vol->block_size)
		return (block_unpack(&f->bp, f->raw, f->to));
	char *whole = is_raw(f) ? f->raw : malloc(f->vol->block_size);
	int e = whole == NULL ? ENOMEM : block_unpack(&f->bp, f->raw, whole);
	if (e == 0)
		memcpy(f->to, whole + f->from, f->len);
	if (whole != f->raw)
		free(whole);
	return (e);
}

static void
record_arrived(void *arg, int e)
{
	fetch_t *f = arg;

	if (e == 0 && (e = check_sum(f)) == 0)
		e = unpack_part(f);
	if (f->raw != f->to)
		free(f->raw);
	f->then(f, e);
}

void
fetch_record(fetch_t *f, fetched_t *then)
{
	uint64_t size = f->vol->block_size;

	f->then = then;
	if (BP_IS_HOLE(&f->bp)) {
		memset(f->to, 0, f->len);
		then(f, 0);
	} else if (!can_fetch(&f->bp, size)) {
		then(f, ENOTSUP);
	} else {
		int in_place = is_raw(f) && f->len == size &&
		    IS_P2ALIGNED(f->to, SECTOR);
		read_raw(f, in_place ? f->to : NULL, record_arrived);
	}
}
