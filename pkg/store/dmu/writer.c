//go:build caskzfs

/*
 * Blocks of the volume, written without dbufs, the ARC and zios. Those would
 * cost ten times as much as the data. What is written here is what ZFS's
 * zio_write_compress would write, so replicas have the same checksums either
 * way.
 */
#include "volume.h"
#include <sys/metaslab.h>
#include <sys/abd.h>
#include <zfs_fletcher.h>

#define	STAGE_BYTES	(PIECES_MAX * 4096)

void
writer_begin(writer_t *w, cask_vol *v, int level, uint64_t txg)
{
	*w = (writer_t){ .vol = v, .txg = txg,
	    .size = level == 0 ? v->block_size : CHILDREN * sizeof (blkptr_t) };
	VERIFY0(posix_memalign((void **)&w->stage, 4096, STAGE_BYTES));
	dmu_write_policy(v->os, v->dn, level, WP_DMU_SYNC, &w->how);
	w->how.zp_nopwrite = B_FALSE;
}

static void
write_pieces(writer_t *w)
{
	if (w->error == 0 && w->pieces.n > 0)
		w->error = direct_write(w->vol->spa, &w->pieces, 0);
	w->staged = w->pieces.n = 0;
}

/* Find a place for a block, and describe it. */
static int
place(writer_t *w, char *data, uint64_t size, enum zio_compress compress,
    blkptr_t *bp)
{
	spa_t *spa = w->vol->spa;
	zio_alloc_list_t trace;

	metaslab_trace_init(&trace);
	int e = metaslab_alloc(spa, spa_normal_class(spa), size, bp, 1, w->txg,
	    NULL, 0, &trace, 0, NULL);
	metaslab_trace_fini(&trace);
	if (e != 0)
		return (e);
	BP_SET_LSIZE(bp, w->size);
	BP_SET_LEVEL(bp, w->how.zp_level);
	BP_SET_PSIZE(bp, size);
	BP_SET_TYPE(bp, w->how.zp_type);
	BP_SET_COMPRESS(bp, compress);
	BP_SET_CHECKSUM(bp, ZIO_CHECKSUM_FLETCHER_4);
	BP_SET_BYTEORDER(bp, ZFS_HOST_BYTEORDER);
	fletcher_4_native(data, size, NULL, &bp->blk_cksum);
	pieces_add(&w->pieces, DVA_GET_OFFSET(&bp->blk_dva[0]), data, size);
	return (0);
}

/* Returns 0 for zeroes, and the block's size if too little is saved. */
static uint64_t
compress_block(const writer_t *w, abd_t *data, char *to)
{
	const spa_t *spa = w->vol->spa;
	enum zio_compress how = w->how.zp_compress;
	abd_t space, *packed = &space;

	if (all_zero(abd_to_buf(data), w->size))
		return (0);
	(void) abd_get_from_buf_struct(packed, to, w->size);
	uint64_t size = zio_compress_data(how, data, &packed, w->size,
	    zio_get_compression_max_size(how, spa->spa_gcd_alloc,
	    spa->spa_min_alloc, w->size), w->how.zp_complevel);
	abd_free(packed);
	return (size);
}

/* Returns 0 unless the block is a hole or one plain block. */
static int
stage_block(writer_t *w, abd_t *data, blkptr_t *bp)
{
	const zio_prop_t *how = &w->how;
	spa_t *spa = w->vol->spa;
	uint64_t whole = w->size, size = whole;
	char *to = w->stage + w->staged;

	if (how->zp_checksum != ZIO_CHECKSUM_FLETCHER_4 ||
	    how->zp_copies != 1 || how->zp_encrypt ||
	    how->zp_compress == ZIO_COMPRESS_EMPTY)
		return (0);	/* set with stock ZFS */
	if (how->zp_compress != ZIO_COMPRESS_OFF)
		size = compress_block(w, data, to);
	if (size == 0)
		return (1);	/* a hole */
	if (size <= BPE_PAYLOAD_SIZE && how->zp_level == 0)
		return (0);	/* it fits into its pointer */
	uint64_t rounded = P2ROUNDUP(size, spa->spa_min_alloc);
	enum zio_compress as = rounded < whole ? how->zp_compress :
	    ZIO_COMPRESS_OFF;
	if (as != ZIO_COMPRESS_OFF)
		memset(to + size, 0, rounded - size);
	else if (how->zp_level > 0)	/* the caller has it on the stack */
		abd_copy_to_buf(to, data, whole);
	else
		return (place(w, abd_to_buf(data), whole, as, bp) == 0);
	if (place(w, to, rounded, as, bp) != 0)
		return (0);
	w->staged += rounded;
	return (1);
}

/* The rare cases are left to ZFS, as in dmu_sync_late_arrival. */
const char *
writer_add(writer_t *w, uint64_t id, void *data, blkptr_t *bp)
{
	cask_vol *v = w->vol;
	zbookmark_phys_t zb;

	if (w->staged + w->size > STAGE_BYTES || w->pieces.n == PIECES_MAX)
		write_pieces(w);
	abd_t *abd = abd_get_from_buf(data, w->size);
	uint64_t before = w->staged;
	BP_ZERO(bp);
	if (w->error == 0 && !stage_block(w, abd, bp)) {
		BP_ZERO(bp);
		SET_BOOKMARK(&zb, dmu_objset_id(v->os), DATA_OBJ,
		    w->how.zp_level, id);
		VERIFY0(zio_wait(zio_write(NULL, v->spa, w->txg, bp, abd,
		    w->size, w->size, &w->how, NULL, NULL, NULL, NULL,
		    ZIO_PRIORITY_ASYNC_WRITE, ZIO_FLAG_MUSTSUCCEED, &zb)));
	}
	abd_free(abd);
	return (w->staged > before ? w->stage + before : NULL);
}

int
writer_end(writer_t *w)
{
	write_pieces(w);
	free(w->stage);
	return (w->error);
}
