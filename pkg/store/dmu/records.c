//go:build cgo && linux

/*
 * Whole records, read and written without dbufs and without the ARC. Those
 * would cost ten times as much as the data. What is written here is what ZFS's
 * zio_write_compress would write, so replicas have the same checksums either
 * way.
 */
#include "volume.h"
#include <sys/metaslab.h>
#include <sys/abd.h>
#include <zfs_fletcher.h>

#define	STAGE_BYTES	(PIECES_MAX * 4096)	/* written at once */

int
parent_hold(cask_vol *v, uint64_t blkid, dmu_buf_impl_t **out)
{
	dnode_t *dn = v->dn;

	rw_enter(&dn->dn_struct_rwlock, RW_READER);
	dmu_buf_impl_t *db = dbuf_hold_level(dn, 1, parent_of(v, blkid), v);
	rw_exit(&dn->dn_struct_rwlock);
	if (db == NULL)
		return (EIO);
	int e = dbuf_read(db, NULL, DB_RF_CANFAIL | DB_RF_NOPREFETCH);
	if (e != 0)
		dbuf_rele(db, v);
	else
		*out = db;
	return (e);
}

/* Give the volume all levels of indirect blocks that its size needs. */
static int
add_levels(cask_vol *v)
{
	dnode_t *dn = v->dn;
	int shift = dn->dn_indblkshift - SPA_BLKPTRSHIFT, levels = 2;

	for (uint64_t n = dn->dn_nblkptr << shift; n < v->size / v->block_size;
	    n <<= shift)
		levels++;
	if (dn->dn_nlevels >= levels)
		return (0);
	dmu_tx_t *tx = dmu_tx_create(v->os);
	dmu_tx_hold_write_by_dnode(tx, dn, 0, v->block_size);
	int e = tx_assign(v, tx, 1);
	if (e != 0)
		return (e);
	e = dnode_set_nlevels(dn, levels, tx);
	dmu_tx_commit(tx);
	return (e);
}

int
records_settle(cask_vol *v)
{
	if (v->settled)
		return (0);
	int e = add_levels(v);
	if (e == 0)
		e = wait_stable(v, dmu_objset_pool(v->os)->dp_tx.tx_open_txg);
	v->settled = e == 0;
	return (e);
}

static void
loaded(zio_t *zio)
{
	abd_free(zio->io_private);
}

static int
load_one(cask_vol *v, const record_t *r, zio_t *pio)
{
	dmu_buf_impl_t *db;
	zbookmark_phys_t zb;
	int e = parent_hold(v, r->blkid, &db);

	if (e != 0)
		return (e);
	rw_enter(&db->db_rwlock, RW_READER);
	blkptr_t bp = *pointer_in(v, db, r->blkid);
	rw_exit(&db->db_rwlock);
	dbuf_rele(db, v);
	if (r->data == NULL)
		return (0);
	if (BP_IS_HOLE(&bp)) {
		memset(r->data, 0, v->block_size);
		return (0);
	}
	/* speculative: the DMU reads a damaged block again, and reports it */
	abd_t *abd = abd_get_from_buf(r->data, v->block_size);
	SET_BOOKMARK(&zb, dmu_objset_id(v->os), DATA_OBJ, 0, r->blkid);
	zio_nowait(zio_read(pio, v->spa, &bp, abd, v->block_size, loaded, abd,
	    ZIO_PRIORITY_SYNC_READ, ZIO_FLAG_CANFAIL | ZIO_FLAG_SPECULATIVE,
	    &zb));
	return (0);
}

int
cask_load(cask_vol *v, const uint64_t *words, uint64_t n)
{
	const record_t *r = (const record_t *)words;
	int e = available(v) < TABLE_RESERVE ? ENOSPC : records_settle(v);

	if (e != 0)
		return (e);
	zio_t *pio = zio_root(v->spa, NULL, NULL, ZIO_FLAG_CANFAIL);
	(n == 1 ? io_stay : io_gather)();
	for (uint64_t i = 0; n > 1 && i < n; i++)
		prefetch_indirect(v, r[i].blkid, NULL);
	for (uint64_t i = 0; e == 0 && i < n; i++)
		e = load_one(v, &r[i], pio);
	(n == 1 ? io_leave : io_release)();
	int read = zio_wait(pio);
	return (e != 0 ? e : read);
}

typedef struct {
	cask_vol *vol;
	uint64_t txg;
	zio_prop_t how;
	char *stage;		/* data that is placed and not written */
	uint64_t staged;	/* bytes */
	pieces_t pieces;	/* of stage */
} writer_t;

static int
write_stage(writer_t *w)
{
	int e = direct_write(w->vol->spa, &w->pieces, 0);

	w->staged = w->pieces.n = 0;
	return (e);
}

/* Find a place for the next size bytes of the stage, and describe it. */
static int
place(writer_t *w, uint64_t size, enum zio_compress compress, blkptr_t *bp)
{
	spa_t *spa = w->vol->spa;
	char *data = w->stage + w->staged;
	zio_alloc_list_t trace;

	metaslab_trace_init(&trace);
	int e = metaslab_alloc(spa, spa_normal_class(spa), size, bp, 1, w->txg,
	    NULL, 0, &trace, NULL, 0);
	metaslab_trace_fini(&trace);
	if (e != 0)
		return (e);
	BP_SET_LSIZE(bp, w->vol->block_size);
	BP_SET_PSIZE(bp, size);
	BP_SET_TYPE(bp, w->how.zp_type);
	BP_SET_COMPRESS(bp, compress);
	BP_SET_CHECKSUM(bp, ZIO_CHECKSUM_FLETCHER_4);
	BP_SET_BYTEORDER(bp, ZFS_HOST_BYTEORDER);
	fletcher_4_native(data, size, NULL, &bp->blk_cksum);
	pieces_add(&w->pieces, DVA_GET_OFFSET(&bp->blk_dva[0]), data, size);
	w->staged += size;
	return (0);
}

/* Returns 0 unless the record is a hole or one plain block. */
static int
stage_record(writer_t *w, abd_t *data, blkptr_t *bp)
{
	const zio_prop_t *how = &w->how;
	spa_t *spa = w->vol->spa;
	uint64_t whole = w->vol->block_size, size = whole;
	char *to = w->stage + w->staged;

	if (how->zp_checksum != ZIO_CHECKSUM_FLETCHER_4 ||
	    how->zp_copies != 1 || how->zp_encrypt)
		return (0);	/* set with stock ZFS */
	if (how->zp_compress != ZIO_COMPRESS_OFF) {
		size = zio_compress_data(how->zp_compress, data, to, whole,
		    how->zp_complevel);
	}
	if (size == 0)
		return (1);	/* a hole */
	if (size <= BPE_PAYLOAD_SIZE)
		return (0);	/* it fits into its pointer */
	uint64_t rounded = P2ROUNDUP(size, spa->spa_min_alloc);
	if (rounded >= whole) {
		abd_copy_to_buf(to, data, whole);
		return (place(w, whole, ZIO_COMPRESS_OFF, bp) == 0);
	}
	memset(to + size, 0, rounded - size);
	return (place(w, rounded, how->zp_compress, bp) == 0);
}

/* The rare cases are left to ZFS, as in dmu_sync_late_arrival. */
static void
write_record(writer_t *w, const record_t *r, blkptr_t *bp)
{
	cask_vol *v = w->vol;
	abd_t *data = abd_get_from_buf(r->data, v->block_size);
	zbookmark_phys_t zb;

	BP_ZERO(bp);
	if (!stage_record(w, data, bp)) {
		BP_ZERO(bp);
		SET_BOOKMARK(&zb, dmu_objset_id(v->os), DATA_OBJ, 0, r->blkid);
		VERIFY0(zio_wait(zio_write(NULL, v->spa, w->txg, bp, data,
		    v->block_size, v->block_size, &w->how, NULL, NULL, NULL,
		    NULL, NULL, ZIO_PRIORITY_ASYNC_WRITE, ZIO_FLAG_MUSTSUCCEED,
		    &zb)));
	}
	abd_free(data);
	if (!BP_IS_HOLE(bp) && !BP_IS_EMBEDDED(bp))
		BP_SET_FILL(bp, 1);
}

int
records_write(cask_vol *v, const record_t *r, uint64_t n, uint64_t txg,
    blkptr_t *bps)
{
	writer_t w = { .vol = v, .txg = txg };
	int e = 0;

	VERIFY0(posix_memalign((void **)&w.stage, 4096, STAGE_BYTES));
	dmu_write_policy(v->os, v->dn, 0, WP_DMU_SYNC, &w.how);
	w.how.zp_nopwrite = B_FALSE;
	for (uint64_t i = 0; e == 0 && i < n; i++) {
		write_record(&w, &r[i], &bps[i]);
		if (i == n - 1 || w.staged + v->block_size > STAGE_BYTES ||
		    w.pieces.n == PIECES_MAX)
			e = write_stage(&w);
	}
	free(w.stage);
	return (e);
}
