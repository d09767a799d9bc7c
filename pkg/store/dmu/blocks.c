//go:build caskzfs

/*
 * The blocks that a change touches: those that it covers in part have to be
 * read first, and the indirect blocks above it must be readable.
 */
#include "volume.h"

/*
 * This thread reads one block itself. Of several, those in a row are one I/O.
 */
int
read_blocks(dnode_t *dn, uint64_t off, uint64_t len, void *buf)
{
	int one = off / dn->dn_datablksz == (off + len - 1) / dn->dn_datablksz;

	if (one)
		io_stay();
	else
		io_gather();
	int e = dmu_read_by_dnode(dn, off, len, buf, DMU_READ_PREFETCH);
	if (one)
		io_leave();
	else
		io_release();
	return (e);
}

void
each_partial(cask_vol *v, const op_t *ops, uint64_t n,
    void (*f)(cask_vol *, uint64_t, void *), void *arg)
{
	for (uint64_t i = 0; i < n; i++) {
		uint64_t off = ops[i].off, end = off + ops[i].len;
		uint64_t first = off / v->block_size;
		uint64_t last = end / v->block_size;
		if (ops[i].len == 0)
			continue;
		if (off % v->block_size != 0)
			f(v, first, arg);
		if (end % v->block_size != 0 &&
		    (first != last || off % v->block_size == 0))
			f(v, last, arg);
	}
}

void
prefetch_indirect(cask_vol *v, uint64_t blkid, void *arg)
{
	(void) arg;
	dmu_prefetch(v->os, DATA_OBJ, 1, blkid * v->block_size, 1,
	    ZIO_PRIORITY_SYNC_READ);
}

typedef struct {
	partial_t *held;
	zio_t *pio;
} read_partial_t;

static void
read_partial(cask_vol *v, uint64_t blkid, void *arg)
{
	read_partial_t *r = arg;

	rw_enter(&v->dn->dn_struct_rwlock, RW_READER);
	dmu_buf_impl_t *db = dbuf_hold(v->dn, blkid, r->held);
	rw_exit(&v->dn->dn_struct_rwlock);
	if (db == NULL)
		return;
	r->held->db[r->held->n++] = db;
	(void) dbuf_read(db, r->pio, DB_RF_CANFAIL | DB_RF_NOPREFETCH);
}

/*
 * Read all blocks at once, and wait once: a transaction by itself reads one
 * after the other. It meets errors again, so they are ignored here.
 */
void
hold_partial(cask_vol *v, const op_t *ops, uint64_t n, partial_t *held)
{
	held->n = 0;
	if (n < 2)
		return;
	io_gather();
	each_partial(v, ops, n, prefetch_indirect, NULL);
	io_release();
	read_partial_t r = { held, zio_root(v->spa, NULL, NULL,
	    ZIO_FLAG_CANFAIL) };
	io_gather();
	each_partial(v, ops, n, read_partial, &r);
	io_release();
	(void) zio_wait(r.pio);
}

void
release_partial(partial_t *held)
{
	for (int i = 0; i < held->n; i++)
		dbuf_rele(held->db[i], held);
}

/*
 * ZFS checks the indirect blocks between the ends only when it assigns a
 * transaction, and aborts the process when it writes below an unreadable one at
 * the ends.
 */
int
check_parents(cask_vol *v, uint64_t off, uint64_t len)
{
	dnode_t *dn = v->dn;
	uint64_t span = CHILDREN * v->block_size;
	dmu_buf_impl_t *db;
	int e = 0;

	if (len == 0 || dn->dn_nlevels < 2)
		return (0);
	uint64_t end = MIN((off + len - 1) / span, dn->dn_maxblkid / CHILDREN);
	for (uint64_t id = off / span; e == 0 && id <= end; id++) {
		if ((e = indirect_hold(v, 1, id, &db)) == 0)
			dbuf_rele(db, v);
	}
	return (e);
}
