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

/* A range that was written and zeroed within one TXG: see ghost.c. */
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
	range_tree_t *lost;		/* see lost.c; or NULL */
	taskq_t *trimmer;		/* see cask_trim */
	uint64_t snapshots;		/* temporary ones made so far; atomic */
	uint64_t rewound;		/* see log_rewind */
	uint64_t ring[RING_BLOCKS];	/* where its blocks are in the vdev */
	int settled;			/* see records_settle */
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

/* The number of the indirect block above a record. */
static inline uint64_t
parent_of(const cask_vol *v, uint64_t blkid)
{
	return (blkid >> (v->dn->dn_indblkshift - SPA_BLKPTRSHIFT));
}

static inline blkptr_t *
pointer_in(const cask_vol *v, dmu_buf_impl_t *parent, uint64_t blkid)
{
	return ((blkptr_t *)parent->db.db_data + P2PHASE(blkid,
	    1ULL << (v->dn->dn_indblkshift - SPA_BLKPTRSHIFT)));
}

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
#define	LR_MORE	(1ULL << 63)	/* in lr_blkoff: more pieces follow */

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

/* label.c: the first label that can be read. ENOENT: the extent is blank */
int label_read(const char *path, nvlist_t **label);

/* apply.c: n writes in one transaction, at most TX_OPS */
int apply_writes(cask_vol *v, const op_t *ops, uint64_t n, int may_block);

/*
 * lost.c: content that the replay of the log gives up. lost_below makes op
 * succeed although a block that it changes in part cannot be read.
 */
int lost_below(cask_vol *v, const op_t *op);
/* op has written its range, so nothing there is lost. */
void lost_written(cask_vol *v, const op_t *op);
/* Write down what is lost. */
int lost_note(cask_vol *v);
void lost_free(cask_vol *v);

/* ring.c: the pool names key from this TXG on. In syncing context. */
void ring_name_key(cask_vol *v, uint64_t key, dmu_tx_t *tx);

/* records.c: hold and read the indirect block above a record. The tag is v. */
int parent_hold(cask_vol *v, uint64_t blkid, dmu_buf_impl_t **out);
/* Wait until the indirect blocks say all that was changed through the DMU. */
int records_settle(cask_vol *v);
/* Write records to new places in txg, which is open. */
int records_write(cask_vol *v, const record_t *r, uint64_t n, uint64_t txg,
    blkptr_t *bps);

/* writeback.c: see CASK_CALL_WRITE_BACK */
int write_back_table(cask_vol *v, const uint64_t *words, const cask_call *c);

/* replay.c */
int log_replay(cask_vol *v);
/* The writes of the journal, which have no Seq. Damage is handled likewise. */
int redo_writes(cask_vol *v, const op_t *ops, uint64_t n);

/* snapshot.c: destroy the temporary snapshots that a crash has left */
void snapshot_clean_up(cask_vol *v);

#endif
