//go:build caskzfs

/*
 * A cache of parents: the indirect blocks right above the records. It has them
 * compressed, as they are on the disk, and finds them by their pointer. So it
 * is never out of date. A parent has one slot, by its number.
 */
#include "volume.h"
#include <sys/zio_compress.h>

struct kept_parent {
	blkptr_t bp;
	uint64_t id;
	char *raw;	/* NULL: the slot is empty */
};

void
parents_drop(parents_t *c)
{
	mutex_enter(&c->lock);
	for (uint64_t i = 0; c->slots != NULL && i < c->n; i++)
		free(c->slots[i].raw);
	free(c->slots);
	c->slots = NULL;
	mutex_exit(&c->lock);
}

/* A write-back brings the next version while reads still ask for the last. */
void
parents_keep(parents_t *c, uint64_t id, const blkptr_t *bp, const char *raw)
{
	mutex_enter(&c->lock);
	if (c->slots == NULL)
		VERIFY((c->slots = calloc(c->n, sizeof (*c->slots))) != NULL);
	struct kept_parent *k = &c->slots[id % c->n];
	if (k->id != id || BP_GET_BIRTH(&k->bp) < BP_GET_BIRTH(bp)) {
		*k = (struct kept_parent){ *bp, id,
		    realloc(k->raw, BP_GET_PSIZE(bp)) };
		VERIFY3P(k->raw, !=, NULL);
		memcpy(k->raw, raw, BP_GET_PSIZE(bp));
	}
	mutex_exit(&c->lock);
}

int
block_unpack(const blkptr_t *bp, char *raw, void *to)
{
	abd_t packed, whole;

	if (BP_GET_COMPRESS(bp) == ZIO_COMPRESS_OFF) {
		if (to != raw)
			memcpy(to, raw, BP_GET_LSIZE(bp));
		return (0);
	}
	(void) abd_get_from_buf_struct(&packed, raw, BP_GET_PSIZE(bp));
	(void) abd_get_from_buf_struct(&whole, to, BP_GET_LSIZE(bp));
	int e = zio_decompress_data(BP_GET_COMPRESS(bp), &packed, &whole,
	    BP_GET_PSIZE(bp), BP_GET_LSIZE(bp), NULL);
	abd_free(&whole);
	abd_free(&packed);
	return (e == 0 ? 0 : EIO);
}

/* Unpacking is a large part of what a small request costs. */
static int
unpack_children(const struct kept_parent *k, blkptr_t *children, int n)
{
	if (n == 0)
		return (0);
	if (BP_GET_COMPRESS(&k->bp) != ZIO_COMPRESS_LZ4)
		return (block_unpack(&k->bp, k->raw, children));
	return (lz4_unpack_start(k->raw, BP_GET_PSIZE(&k->bp), children,
	    n * sizeof (*children)));
}

int
parents_get(parents_t *c, uint64_t id, const blkptr_t *bp, blkptr_t *children,
    int n)
{
	mutex_enter(&c->lock);
	struct kept_parent *k = c->slots == NULL ? NULL : &c->slots[id % c->n];
	int found = k != NULL && k->raw != NULL && BP_EQUAL(&k->bp, bp) &&
	    ZIO_CHECKSUM_EQUAL(k->bp.blk_cksum, bp->blk_cksum) &&
	    unpack_children(k, children, n) == 0;
	mutex_exit(&c->lock);
	return (found);
}
