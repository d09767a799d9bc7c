//go:build caskzfs

/*
 * The ring of the journal, and the feature that says when it counts.
 *
 * The ring is an object without checksums and compression. ZFS writes it once.
 * After that it is written in place, past ZFS. The feature is active while the
 * pool may lack writes: then no other ZFS imports the pool. Its count is the
 * key of the journal.
 */
#include "volume.h"
#include <zfeature_common.h>

#define	FEATURE	"storage.cask:journal"	/* frozen */

static const char description[] = "The newest writes are in Cask's journal. "
	"Run: cask-replica --replay FILE";

/* In place of ZFS's, which does not know the feature. */
boolean_t
zfeature_is_supported(const char *guid)
{
	for (int i = 0; i < SPA_FEATURES; i++) {
		if (strcmp(guid, spa_feature_table[i].fi_guid) == 0)
			return (spa_feature_table[i].fi_zfs_mod_supported);
	}
	return (strcmp(guid, FEATURE) == 0);
}

int
cask_ring_key(cask_vol *v, uint64_t *key)
{
	*key = 0;
	int e = zap_lookup(v->spa->spa_meta_objset,
	    v->spa->spa_feat_for_read_obj, FEATURE, 8, 1, key);
	return (e == ENOENT ? 0 : e);
}

/* Without a key, the pool has no trace of the feature. */
void
ring_name_key(cask_vol *v, uint64_t key, dmu_tx_t *tx)
{
	objset_t *mos = v->spa->spa_meta_objset;
	uint64_t counts = v->spa->spa_feat_for_read_obj;
	uint64_t texts = v->spa->spa_feat_desc_obj;
	int active = zap_contains(mos, counts, FEATURE) != ENOENT;

	if (key != 0)
		VERIFY0(zap_update(mos, counts, FEATURE, 8, 1, &key, tx));
	if (key != 0 && !active) {
		VERIFY0(zap_update(mos, texts, FEATURE, 1, sizeof (description),
		    description, tx));
	}
	if (key == 0 && active) {
		VERIFY0(zap_remove(mos, counts, FEATURE, tx));
		(void) zap_remove(mos, texts, FEATURE, tx);
	}
}

/* Write block i of the ring, and make the object if it is not there. */
static int
make_block(cask_vol *v, uint64_t i, const char *zeroes)
{
	dmu_tx_t *tx = dmu_tx_create(v->os);
	int missing = dmu_object_info(v->os, RING_OBJ, NULL) == ENOENT;

	dmu_tx_hold_write(tx, missing ? DMU_NEW_OBJECT : RING_OBJ,
	    i * RING_BLOCK, RING_BLOCK);
	int e = tx_assign(v, tx, 1);
	if (e != 0)
		return (e);
	if (missing) {
		e = dmu_object_claim(v->os, RING_OBJ, DMU_OT_PLAIN_OTHER,
		    RING_BLOCK, DMU_OT_NONE, 0, tx);
	}
	if (e == 0) {
		dmu_object_set_checksum(v->os, RING_OBJ, ZIO_CHECKSUM_OFF, tx);
		dmu_object_set_compress(v->os, RING_OBJ, ZIO_COMPRESS_OFF, tx);
		dmu_write(v->os, RING_OBJ, i * RING_BLOCK, RING_BLOCK, zeroes,
		    tx, DMU_READ_NO_PREFETCH);
	}
	dmu_tx_commit(tx);
	return (e);
}

/* ZFS never reads the ring, and would keep 2 MiB of its zeroes as dbufs. */
static void
uncache_blocks(cask_vol *v)
{
	dnode_t *dn;

	if (dnode_hold(v->os, RING_OBJ, FTAG, &dn) == 0) {
		dnode_evict_dbufs(dn);
		dnode_rele(dn, FTAG);
	}
}

int
cask_ring_make(cask_vol *v)
{
	char *zeroes = calloc(1, RING_BLOCK);
	int e = zeroes == NULL ? ENOMEM : 0;

	if (available(v) < CASK_RING_BYTES + TABLE_RESERVE)
		e = ENOSPC;
	for (uint64_t i = 0; e == 0 && i < RING_BLOCKS; i++)
		e = make_block(v, i, zeroes);
	free(zeroes);
	if (e == 0 && (e = wait_stable(v, 0)) == 0)
		uncache_blocks(v);
	return (e);
}

/* Can this block be written in place? */
static int
is_plain(const blkptr_t *bp)
{
	return (!BP_IS_HOLE(bp) && !BP_IS_EMBEDDED(bp) && !BP_IS_GANG(bp) &&
	    !BP_GET_DEDUP(bp) && BP_GET_NDVAS(bp) == 1 &&
	    DVA_GET_VDEV(&bp->blk_dva[0]) == 0 &&
	    BP_GET_CHECKSUM(bp) == ZIO_CHECKSUM_OFF &&
	    BP_GET_COMPRESS(bp) == ZIO_COMPRESS_OFF &&
	    BP_GET_PSIZE(bp) == RING_BLOCK);
}

int
cask_ring_find(cask_vol *v)
{
	dnode_t *dn;
	blkptr_t bp;
	int e = dnode_hold(v->os, RING_OBJ, FTAG, &dn);

	if (e != 0)
		return (e);
	rw_enter(&dn->dn_struct_rwlock, RW_READER);
	for (uint64_t i = 0; e == 0 && i < RING_BLOCKS; i++) {
		e = dbuf_dnode_findbp(dn, 0, i, &bp, NULL, NULL);
		if (e == 0 && !is_plain(&bp))
			e = ENOENT;
		if (e == 0)
			v->ring[i] = DVA_GET_OFFSET(&bp.blk_dva[0]);
	}
	rw_exit(&dn->dn_struct_rwlock);
	dnode_rele(dn, FTAG);
	return (e);
}

static void
ring_pieces(cask_vol *v, uint64_t off, uint64_t len, char *data, pieces_t *p)
{
	VERIFY3U(off + len, <=, CASK_RING_BYTES);
	p->n = 0;
	for (uint64_t n; len > 0; off += n, data += n, len -= n) {
		n = MIN(len, RING_BLOCK - off % RING_BLOCK);
		pieces_add(p, v->ring[off / RING_BLOCK] + off % RING_BLOCK,
		    data, n);
	}
}

int
cask_ring_read(cask_vol *v, void *buf)
{
	pieces_t p;

	ring_pieces(v, 0, CASK_RING_BYTES, buf, &p);
	return (direct_read(v->spa, &p));
}

int
cask_ring_write(cask_vol *v, uint64_t off, uint64_t len, void *buf)
{
	pieces_t p;

	ring_pieces(v, off, len, buf, &p);
	return (direct_write(v->spa, &p, 1));
}
