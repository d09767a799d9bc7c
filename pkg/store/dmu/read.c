//go:build caskzfs

/*
 * Reads.
 *
 * cask_read goes through the DMU, and may wait. cask_read_start begins several
 * reads at once, and waits for none. It uses the pointer of a block to ask the
 * ARC, and copies the data when it arrives. The last block of a read ends it.
 * Blocks that need more are left to cask_read: those that are written now or
 * were written just now, and those that cannot be read. If the parent has no
 * dbuf, a read of one block is taken to be at random, and goes past ZFS
 * (fetch.c). Other such reads are left to cask_read, but are read ahead.
 *
 * Do not look for a block without the range lock of whole blocks. It keeps
 * writes and unmaps out: a pointer without a dbuf below it, and not about to be
 * freed, then leads to what was written last. After that, the block may be
 * freed and written over before it is read. Then the checksum is wrong, and
 * cask_read has to do it.
 */
#include "volume.h"
#include <sys/abd.h>

#define	READ_STEP	(1ULL << 20)	/* so long, writes wait for one read */

static int
read_spilled(cask_vol *v, const blkptr_t *bp, uint64_t off, uint64_t len,
    char *to)
{
	uint64_t size = v->block_size;
	zbookmark_phys_t zb;

	if (BP_IS_HOLE(bp)) {
		memset(to, 0, len);
		return (0);
	}
	abd_t *abd = abd_alloc_linear(size, B_FALSE);
	SET_BOOKMARK(&zb, dmu_objset_id(v->os), DATA_OBJ, 0, off / size);
	int e = zio_wait(zio_read(NULL, v->spa, bp, abd, size, NULL, NULL,
	    ZIO_PRIORITY_SYNC_READ, ZIO_FLAG_CANFAIL, &zb));
	if (e == 0)
		abd_copy_to_buf_off(to, abd, off % size, len);
	abd_free(abd);
	return (e);
}

/* Read the start of a range: one spilled record, or all before the next. */
static int
read_some(cask_vol *v, uint64_t off, uint64_t *len, char *to)
{
	uint64_t size = v->block_size, end = off + *len, at = off;
	blkptr_t bp;

	while (at < end && !spilled_find(&v->spilled, at / size, &bp))
		at = align_down(at, size) + size;
	*len = MIN(at > off ? at : align_down(off, size) + size, end) - off;
	return (at > off ? read_blocks(v->dn, off, *len, to) :
	    read_spilled(v, &bp, off, *len, to));
}

int
cask_read(cask_vol *v, uint64_t off, uint64_t len, void *buf)
{
	char *p = buf;
	int e = 0;

	while (e == 0 && len > 0) {
		uint64_t n = MIN(len, READ_STEP - off % READ_STEP);
		zfs_locked_range_t *lr = zfs_rangelock_enter(&v->ranges, off, n,
		    RL_READER);
		e = read_some(v, off, &n, p);
		zfs_rangelock_exit(lr);
		off += n;
		p += n;
		len -= n;
	}
	return (e);
}

typedef struct {
	cask_vol *vol;
	uint64_t off, len;
	char *to;
	uint64_t number;	/* replaced by the answer */
} request_t;

_Static_assert(sizeof (request_t) == CASK_READ_WORDS * sizeof (uint64_t),
    "flat");

/* The part of a read that lies in one block. */
typedef struct {
	fetch_t fetch;
	struct read *read;
} part_t;

typedef struct read {
	async_t async;		/* answer: 0, or EAGAIN for cask_read; atomic */
	uint64_t left;		/* parts, and one for start_locked; atomic */
	uint64_t n;		/* of parts */
	part_t parts[];
} read_t;

static int
is_last(read_t *r)
{
	return (__atomic_sub_fetch(&r->left, 1, __ATOMIC_ACQ_REL) == 0);
}

static void
part_done(part_t *p)
{
	if (is_last(p->read))
		async_end(&p->read->async);
}

static void
leave(part_t *p)
{
	__atomic_store_n(&p->read->async.answer, EAGAIN, __ATOMIC_RELAXED);
	part_done(p);
}

static void
arrived(zio_t *zio, const zbookmark_phys_t *zb, const blkptr_t *bp,
    arc_buf_t *buf, void *arg)
{
	part_t *p = arg;

	(void) zio, (void) zb, (void) bp;
	if (buf == NULL) {
		leave(p);
		return;
	}
	memcpy(p->fetch.to, (char *)buf->b_data + p->fetch.from, p->fetch.len);
	arc_buf_destroy(buf, arg);
	part_done(p);
}

static void
read_ahead(void *arg, uint64_t level, uint64_t block, boolean_t issued)
{
	(void) level, (void) block, (void) issued;
	leave(arg);
}

static int
has_dbuf(dnode_t *dn, uint64_t block)
{
	dmu_buf_impl_t *db = dbuf_find(dn->dn_objset, dn->dn_object, 0, block,
	    NULL);

	if (db != NULL)
		mutex_exit(&db->db_mtx);
	fault_pause();
	return (db != NULL);
}

/*
 * The pointer to block id of that level, if the indirect block with it has a
 * dbuf.
 */
static int
pointer(dnode_t *dn, int level, uint64_t id, blkptr_t *bp)
{
	dmu_buf_impl_t *db;

	if (dn->dn_phys->dn_nlevels < level + 2 || dbuf_hold_impl(dn, level + 1,
	    id / CHILDREN, FALSE, TRUE, FTAG, &db) != 0)
		return (0);
	*bp = indirect_child(db, id);
	dbuf_rele(db, FTAG);
	return (1);
}

static void
fetched(fetch_t *f, int error)
{
	(error == 0 ? part_done : leave)((part_t *)f);
}

/* Read the record of f->bp through the ARC. */
static void
follow(fetch_t *f)
{
	arc_flags_t flags = ARC_FLAG_NOWAIT;
	zbookmark_phys_t zb;

	if (BP_IS_HOLE(&f->bp)) {
		fetch_record(f, fetched);
		return;
	}
	/* speculative: ZFS does not count a wrong checksum as damage */
	SET_BOOKMARK(&zb, dmu_objset_id(f->vol->os), DATA_OBJ, 0, f->blkid);
	(void) arc_read(NULL, f->vol->spa, &f->bp, arrived, f,
	    ZIO_PRIORITY_SYNC_READ, ZIO_FLAG_CANFAIL | ZIO_FLAG_SPECULATIVE,
	    &flags, &zb);
}

/* A small cache would lose a record before it is read at random again. */
static void
found(fetch_t *f, int error)
{
	if (error != 0)
		leave((part_t *)f);
	else if (f->vol->caches_records ||
	    !can_fetch(&f->bp, f->vol->block_size))
		follow(f);
	else
		fetch_record(f, fetched);
}

/* An indirect block without a dbuf is not dirty: its pointer is the newest. */
static void
read_part(part_t *p, int stay)
{
	fetch_t *f = &p->fetch;
	dnode_t *dn = f->vol->dn;

	if (spilled_find(&f->vol->spilled, f->blkid, &f->bp)) {
		found(f, 0);
	} else if (has_dbuf(dn, f->blkid) ||
	    f->blkid > dn->dn_phys->dn_maxblkid ||
	    dnode_block_freed(dn, f->blkid)) {
		leave(p);
	} else if (pointer(dn, 0, f->blkid, &f->bp)) {
		follow(f);
	} else if (p->read->n == 1 &&
	    pointer(dn, 1, f->blkid / CHILDREN, &f->bp)) {
		fetch_pointer(f, found);
	} else if (stay) {
		leave(p);
	} else {
		(void) dbuf_prefetch_impl(dn, 0, f->blkid,
		    ZIO_PRIORITY_SYNC_READ, 0, read_ahead, p);
	}
}

/* A read of n blocks. */
static read_t *
new_read(dnode_t *dn, const request_t *q, uint64_t n)
{
	uint64_t size = dn->dn_datablksz;
	read_t *r = malloc(sizeof (*r) + n * sizeof (part_t));
	uint64_t from = q->off % size, left = q->len;
	char *to = q->to;

	VERIFY3P(r, !=, NULL);
	*r = (read_t){ .async.ended.number = q->number, .left = n + 1, .n = n };
	for (uint64_t i = 0; i < n; i++, from = 0) {
		uint64_t len = MIN(size - from, left);
		r->parts[i] = (part_t){ { q->vol, q->off / size + i, to, from,
		    len }, r };
		to += len;
		left -= len;
	}
	return (r);
}

/* Begin a read of n blocks. They do not change meanwhile. */
static uint64_t
start_locked(dnode_t *dn, const request_t *q, uint64_t first, uint64_t n,
    int stay)
{
	read_t *r = new_read(dn, q, n);
	uint64_t answer = CASK_ASYNC;

	for (uint64_t i = 0; i < n; i++)
		read_part(&r->parts[i], stay);
	if (__atomic_load_n(&r->async.answer, __ATOMIC_RELAXED) == 0) {
		dmu_zfetch(&dn->dn_zfetch, first, n, B_TRUE, B_TRUE, B_TRUE,
		    B_FALSE);
	}
	if (is_last(r)) {
		answer = r->async.answer;
		free(r);
	}
	return (answer);
}

/* Never wait for a lock: cask_read does that. */
static uint64_t
start(const request_t *q, int stay)
{
	dnode_t *dn = q->vol->dn;
	uint64_t size = dn->dn_datablksz, first = q->off / size;
	uint64_t n = (q->off + q->len - 1) / size - first + 1;
	uint64_t answer = EAGAIN;

	if (stay && n > 1)	/* it would read one block after the other */
		return (EAGAIN);
	zfs_locked_range_t *lr = zfs_rangelock_tryenter(&q->vol->ranges,
	    first * size, n * size, RL_READER);
	if (lr == NULL)
		return (EAGAIN);
	if (rw_tryenter(&dn->dn_struct_rwlock, RW_READER)) {
		answer = start_locked(dn, q, first, n, stay);
		rw_exit(&dn->dn_struct_rwlock);
	}
	zfs_rangelock_exit(lr);
	return (answer);
}

void
cask_read_start(uint64_t *reads, uint64_t n, int stay)
{
	request_t *q = (request_t *)reads;

	if (stay)
		io_stay();
	else
		io_gather();
	for (uint64_t i = 0; i < n; i++)
		q[i].number = start(&q[i], stay);
	if (stay)
		io_leave();
	else
		io_release();
}
