/*
 * The volume's format, and what the files of this layer offer to each other. A
 * file calls only files above it in this list; TestLayers checks that there is
 * no circle.
 */
#ifndef CASK_DMU_VOLUME_H
#define	CASK_DMU_VOLUME_H

#include "runtime.h"

/* The objects of the dataset; frozen. 1 and 2 are those of any zvol. */
#define	DATA_OBJ	1ULL
#define	ZAP_OBJ		2ULL
#define	MARK_OBJ	3ULL
#define	META_OBJ	4ULL
#define	REGION_OBJ	5ULL
#define	RING_OBJ	6ULL
#define	DESCRIPTION_OBJ	7ULL

#define	MARK_MAGIC	0x4b52414d4b534143ULL	/* "CASKMARK" */
#define	META_MAGIC	0x4154454d4b534143ULL	/* "CASKMETA" */
#define	FORMAT_VERSION	1

#define	MARK_BYTES	8192
#define	META_BYTES	16384
#define	META_HEADER	64
#define	RING_SLOTS	252	/* fill the first half of the mark record */
#define	GHOST_SLOTS	170	/* fill the second half */

/* A state that the volume had: what changed after seq was born after txg. */
typedef struct {
	uint64_t txg;
	uint64_t seq;
} checkpoint_t;

/* A change that has no birth time: see ghost.c. */
typedef struct {
	uint64_t txg;
	uint64_t off;
	uint64_t len;
} ghost_t;

/* Object 3, in the pool's byte order; frozen. */
typedef struct {
	uint64_t magic;
	uint64_t version;
	uint64_t seq;		/* the mark */
	uint64_t txg;		/* in which this record was last written */
	uint64_t tainted;	/* content changed after the mark moved */
	uint64_t free_off;	/* an unmap before the mark that may not have */
	uint64_t free_len;	/* freed everything yet */
	uint64_t slots;		/* used in ring */
	checkpoint_t ring[RING_SLOTS];	/* both fields ascending */
	uint64_t ghost_slots;	/* used in ghosts */
	uint64_t region;	/* bytes of each entry of REGION_OBJ */
	ghost_t ghosts[GHOST_SLOTS];	/* by offset, disjoint */
} mark_t;

/* Object 4; frozen. len bytes follow at META_HEADER. */
typedef struct {
	uint64_t magic;
	uint64_t version;
	uint64_t len;
} meta_t;

/*
 * Object 5, frozen: an array of TXGs. Each one says when a region of the volume
 * was last zeroed or unmapped, even in part. See ghost.c.
 */
#define	REGION_BLOCK	4096
#define	REGIONS_MAX	(256ULL << 10)	/* 2 MiB, read whole by cask_changed */

/* Object 6, frozen: see ring.c. */
#define	RING_BLOCK	(128ULL << 10)
#define	RING_BLOCKS	(CASK_RING_BYTES / RING_BLOCK)

/* Object 7, frozen: laid out as object 4, in as many blocks as it needs. */
#define	DESCRIPTION_MAGIC	0x435345444b534143ULL	/* "CASKDESC" */
#define	DESCRIPTION_BLOCK	16384ULL

/*
 * A write-back cannot be refused. So the journal takes writes only while the
 * pool has this much room: several times what two tables take.
 */
#define	TABLE_RESERVE	(64ULL << 20)

_Static_assert(RING_BLOCKS <= PIECES_MAX, "the ring is read at once");
_Static_assert(sizeof (checkpoint_t) == 16, "frozen");
_Static_assert(sizeof (ghost_t) == 24, "frozen");
_Static_assert(offsetof(mark_t, ring) == 64, "frozen");
_Static_assert(offsetof(mark_t, ghost_slots) == 4096, "frozen");
_Static_assert(sizeof (mark_t) == MARK_BYTES, "frozen");
_Static_assert(sizeof (meta_t) <= META_HEADER, "frozen");

/*
 * Indirect blocks of 8 KiB, which compress to one sector of 4 KiB. Each write
 * at a random place makes ZFS compress and write one again. Larger ones also
 * fill a TXG after few writes, because they count as dirty data. Blocks as
 * small as these need free_step.
 */
#define	INDIRECT_SHIFT	13	/* frozen */
#define	CHILDREN	(1 << (INDIRECT_SHIFT - SPA_BLKPTRSHIFT))

/* parents.c */
typedef struct {
	kmutex_t lock;
	struct kept_parent *slots;	/* NULL: all are empty */
	uint64_t n;
} parents_t;

/* spilled.c */
typedef struct {
	uint64_t blkid;
	blkptr_t bp;
	_Bool zero;		/* it has only zeroes */
	_Bool rewritten;	/* see journal.Record */
	_Bool replaced;		/* by a later one in the list */
} spilled_t;

typedef struct {
	kmutex_t lock;
	spilled_t *all;
	uint32_t *index;	/* a hash table of places in all, plus one */
	uint64_t n, max;
} spilled_list_t;

struct cask_vol {
	char name[ZFS_MAX_DATASET_NAME_LEN];	/* of the dataset */
	char pool[ZFS_MAX_DATASET_NAME_LEN];
	char *path;			/* of the extent */
	objset_t *os;
	spa_t *spa;
	zilog_t *zil;
	dnode_t *dn;			/* of DATA_OBJ */
	dnode_t *mark_dn;		/* of MARK_OBJ */
	dmu_buf_t *mark;		/* MARK_OBJ's only block */
	kmutex_t mark_lock;		/* guards mark's content */
	zfs_rangelock_t ranges;		/* no sector is read half written */
	uint64_t size;			/* changed under mark_lock */
	uint64_t block_size;
	uint64_t region;		/* see mark_t */
	uint64_t max_record;		/* bytes of data in one log record */
	zfs_range_tree_t *lost;		/* see lost.c; or NULL */
	int accept_loss;		/* see cask_open */
	taskq_t *trimmer;		/* see trim_next */
	uint64_t next_trim;		/* a metaslab */
	uint64_t snapshots;		/* temporary ones made so far; atomic */
	uint64_t rewound;		/* see log_rewind */
	uint64_t ring[RING_BLOCKS];	/* where its blocks are in the vdev */
	int settled;			/* see tree_settle */
	int caches_records;		/* see cask_cache */
	parents_t parents;
	spilled_list_t spilled;
	dmu_tx_t *spill_tx;		/* see spill.c; or NULL */
	uint64_t spill_txg;		/* its TXG, or 0; atomic */
	/* a hashed set of the blocks written in TXG fresh_txg; see ghost.c */
	uint64_t *fresh;
	uint64_t fresh_txg;
	uint64_t fresh_min;
	uint64_t fresh_max;
	/* replay: the pieces of a write so far */
	char *pieces;
	uint64_t pieces_off;
	uint64_t pieces_len;
};

struct cask_snap {
	char name[ZFS_MAX_DATASET_NAME_LEN];	/* of the dataset */
	objset_t *os;
	dnode_t *dn;			/* of DATA_OBJ */
	uint64_t size;
};

/* An operation as Go passes it. */
typedef struct {
	uint64_t kind;
	uint64_t seq;
	uint64_t base;
	uint64_t off;
	uint64_t len;
	uint64_t data;
	uint64_t number;	/* see cask_let_go */
} op_t;

_Static_assert(sizeof (op_t) == CASK_OP_WORDS * sizeof (uint64_t), "flat");

/* A whole record as Go passes it. */
typedef struct {
	uint64_t blkid;
	char *data;
	uint64_t rewritten;	/* see journal.Record */
} record_t;

_Static_assert(sizeof (record_t) == CASK_RECORD_WORDS * sizeof (uint64_t),
    "flat");

static inline const char *
data_of(const op_t *op)
{
	return ((const char *)(uintptr_t)op->data);
}

static inline int
all_zero(const char *p, uint64_t len)
{
	return (len == 0 || (p[0] == 0 && memcmp(p, p + 1, len - 1) == 0));
}

/* mark.c: the mark record. A tx holds it before it is changed. */
mark_t *mark_of(cask_vol *v);
void mark_init(mark_t *m, uint64_t size, uint64_t block_size);
void mark_advance(cask_vol *v, uint64_t seq, uint64_t free_off,
    uint64_t free_len, dmu_tx_t *tx);
void mark_rebase(cask_vol *v, uint64_t seq, uint64_t base, dmu_tx_t *tx);
void mark_return(cask_vol *v, const mark_t *was, dmu_tx_t *tx);
/* Returns CASK_FORMAT when this program does not know the record. */
int mark_check(const mark_t *m);
/* Read and check the record of os. */
int mark_read(objset_t *os, mark_t *m);
/* Returns a TXG: all that changed after since was born after it. */
uint64_t mark_txg(cask_vol *v, uint64_t since);
/* The size changes with the mark. 0: it stays. */
void size_hold(cask_vol *v, uint64_t size, dmu_tx_t *tx);
void size_set(cask_vol *v, uint64_t size, dmu_tx_t *tx);

/* ghost.c: changes that birth times do not show */
#define	FRESH_BYTES	(128 << 10)	/* a bit for each block of 8 GiB */
void ghost_write(cask_vol *v, uint64_t off, uint64_t len, const char *data,
    dmu_tx_t *tx);
void ghost_unmap(cask_vol *v, uint64_t off, uint64_t len, dmu_tx_t *tx);
/* The range may have had other content since the last TXG. */
void ghost_add(cask_vol *v, uint64_t off, uint64_t len, dmu_tx_t *tx);
/* Does a write have a block's worth of zeroes, so that region_set is needed? */
int has_zero_piece(cask_vol *v, uint64_t off, uint64_t len, const char *data);
void region_hold(cask_vol *v, uint64_t off, uint64_t len, dmu_tx_t *tx);
void region_set(cask_vol *v, uint64_t off, uint64_t len, dmu_tx_t *tx);
/* Copy the ghosts of TXGs after txg, by offset. Returns how many there are. */
uint64_t ghost_copy(cask_vol *v, uint64_t txg, ghost_t *out);
uint64_t ghost_copy_of(const mark_t *m, uint64_t txg, ghost_t *out);

/* transaction.c: assign tx to a TXG. After an error it is aborted. */
int tx_assign(cask_vol *v, dmu_tx_t *tx, int may_block);
/* Wait until txg is stable; 0: the open one and two more. */
int wait_stable(cask_vol *v, uint64_t txg);
/* Bytes that the volume can still take. */
uint64_t available(cask_vol *v);

/* blocks.c: the blocks that a change touches */
#define	TX_OPS	64	/* operations in one transaction; a bit for each */

/* The blocks that a transaction writes in part, held with their content. */
typedef struct {
	dmu_buf_impl_t *db[2 * TX_OPS];
	int n;
} partial_t;

int read_blocks(dnode_t *dn, uint64_t off, uint64_t len, void *buf);
/*
 * Call f with the first and the last block of each op, if the op covers it in
 * part.
 */
void each_partial(cask_vol *v, const op_t *ops, uint64_t n,
    void (*f)(cask_vol *, uint64_t, void *), void *arg);
void prefetch_indirect(cask_vol *v, uint64_t blkid, void *unused);
void hold_partial(cask_vol *v, const op_t *ops, uint64_t n, partial_t *held);
void release_partial(partial_t *held);
/* Can the indirect blocks above a range be read? */
int check_parents(cask_vol *v, uint64_t off, uint64_t len);

/* log.c: records of the intent log */
#define	LR_MORE	(1ULL << 63)	/* in lr_flags: more pieces follow */
#define	LR_NONE	0		/* in zl_replaying_seq: no record */

_Static_assert(LR_MORE == LR_WRITE_MORE, "a stock zvol marks its pieces alike");

typedef struct {
	lr_truncate_t lr;
	uint64_t seq;
} lr_unmap_t;

void log_write(cask_vol *v, const op_t *op, dmu_tx_t *tx);
void log_unmap(cask_vol *v, uint64_t off, uint64_t len, uint64_t seq,
    dmu_tx_t *tx);
/* for zil_open */
int log_fetch(void *arg, uint64_t arg2, lr_write_t *lr, char *buf,
    struct lwb *lwb, zio_t *zio);

/* unmap.c */
int apply_unmap(cask_vol *v, const op_t *op, int may_block);
/* Free what the mark record says is still to be freed. */
int finish_free(cask_vol *v);

/* pool.c: a pool that is read-only gets no write, not even of a label. */
int pool_import(const char *pool, const char *path, _Bool read_only);

/* label.c: the first label that can be read. ENOENT: the extent is blank */
int label_read(const char *path, nvlist_t **label);

/* apply.c: n writes in one transaction, at most TX_OPS */
int apply_writes(cask_vol *v, const op_t *ops, uint64_t n, int may_block);

/*
 * lost.c: content that the replay of the log gives up. lost_below makes op
 * succeed although a block that it changes in part cannot be read.
 */
int lost_below(cask_vol *v, const op_t *op);
/* The range cannot be read or written any more. */
void lost_add(cask_vol *v, uint64_t off, uint64_t len);
/* op has written its range, so nothing there is lost. */
void lost_written(cask_vol *v, const op_t *op);
/* Write down what is lost. */
int lost_note(cask_vol *v);
void lost_free(cask_vol *v);

/* ring.c: the pool names key from this TXG on. In syncing context. */
void ring_name_key(cask_vol *v, uint64_t key, dmu_tx_t *tx);

/* parents.c: raw is a block as it is on the disk. */
void parents_drop(parents_t *c);
void parents_keep(parents_t *c, uint64_t id, const blkptr_t *bp,
    const char *raw);
/*
 * Get its first n children; there is room for all. Returns 0 when the cache
 * does not have it.
 */
int parents_get(parents_t *c, uint64_t id, const blkptr_t *bp,
    blkptr_t *children, int n);
int block_unpack(const blkptr_t *bp, char *raw, void *to);

/* fetch.c: then is called once, maybe at once, maybe on another thread. */
typedef struct fetch fetch_t;
typedef void fetched_t(fetch_t *f, int error);

struct fetch {
	cask_vol *vol;
	uint64_t blkid;		/* of a record */
	char *to;		/* for a part of it */
	uint64_t from, len;
	blkptr_t bp;
	char *raw;
	fetched_t *then;
};

/* Is this an ordinary block of that size? */
int can_fetch(const blkptr_t *bp, uint64_t size);
/*
 * f->bp points to the record's parent. Make it point to the record. Without
 * f->to, only see that the parent can be read.
 */
void fetch_pointer(fetch_t *f, fetched_t *then);
/* f->bp points to the record. Read its part. */
void fetch_record(fetch_t *f, fetched_t *then);

/* spilled.c */
void spilled_add(spilled_list_t *l, const spilled_t *s);
/* Returns 0 when the list does not have the record. */
int spilled_find(spilled_list_t *l, uint64_t blkid, blkptr_t *bp);
uint64_t spilled_count(spilled_list_t *l);
/* Empty the list. The caller frees what l->all was. */
void spilled_forget(spilled_list_t *l);

/* tree.c: hold and read indirect block id of that level. The tag is v. */
int indirect_hold(cask_vol *v, int level, uint64_t id, dmu_buf_impl_t **out);
/* Its pointer to block id of the level below. */
blkptr_t indirect_child(dmu_buf_impl_t *db, uint64_t id);
/* Destroy the dbuf of a block that is not dirty, and those below it. */
void forget_dbuf(cask_vol *v, int level, uint64_t id);
/* Wait until the indirect blocks say all that was changed through the DMU. */
int tree_settle(cask_vol *v);

/* load.c: cask_load, when the tree is settled */
int records_load(cask_vol *v, const record_t *r, uint64_t n);

/* writer.c: blocks of one level go to new places in txg, which is open. */
typedef struct {
	cask_vol *vol;
	uint64_t txg;
	uint64_t size;		/* of a block */
	zio_prop_t how;
	pieces_t pieces;	/* placed and not written */
	char *stage;		/* has those that are not the caller's */
	uint64_t staged;	/* bytes */
	int error;		/* the first one */
} writer_t;

void writer_begin(writer_t *w, cask_vol *v, int level, uint64_t txg);
/*
 * The data of a record must be aligned, and stay until writer_end. Returns a
 * parent as it is on the disk, until the next call; or NULL.
 */
const char *writer_add(writer_t *w, uint64_t id, void *data, blkptr_t *bp);
/* All is written when it returns 0. */
int writer_end(writer_t *w);

/* spill.c: see CASK_CALL_SPILL */
int spill_records(cask_vol *v, const record_t *r, uint64_t n);
/* See CASK_CALL_FLUSH_SPILLS. It may run during a spill. */
int spill_flush(cask_vol *v);
/* The caller commits the transaction, or calls spill_abandon. */
dmu_tx_t *spill_end(cask_vol *v);
/* Suspend the pool. Returns CASK_SUSPENDED. */
int spill_abandon(cask_vol *v);

/* writeback.c: see CASK_CALL_WRITE_BACK */
int write_back_table(cask_vol *v, const uint64_t *words, const cask_call *c);

/* replay.c */
int log_replay(cask_vol *v);
/* Finish the large unmap that the mark record names, if there is one. */
int replay_free(cask_vol *v);
/* The writes of the journal, which have no Seq. Damage is handled likewise. */
int redo_writes(cask_vol *v, const op_t *ops, uint64_t n);

/* snapshot.c: destroy the temporary snapshots that a crash has left */
void snapshot_clean_up(cask_vol *v);

#endif
