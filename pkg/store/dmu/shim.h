/*
 * What C offers to Go: integers, and pointers with lengths. Each function is
 * one complete operation. No lock and no transaction stays open when it
 * returns.
 *
 * Functions return 0 or an errno, unless their comment says otherwise. Those
 * that say "may block" can block without end once ZFS has suspended the pool.
 */
#ifndef CASK_DMU_SHIM_H
#define	CASK_DMU_SHIM_H

#include <stddef.h>
#include <stdint.h>

/* Answers beyond any errno */
#define	CASK_SUSPENDED	100001	/* ZFS has suspended the pool */
#define	CASK_FORMAT	100002	/* a record of a newer version */
#define	CASK_ASYNC	100003	/* in flight: see cask_async_ended */
#define	CASK_STUCK	100004	/* only in Go: see stuck.go */

typedef struct cask_vol cask_vol;	/* a volume that is open */
typedef struct cask_snap cask_snap;	/* a snapshot that is open */

/* ---- the process ---- */

/* I/O engines */
#define	CASK_IO_AUTO	0
#define	CASK_IO_URING	1
#define	CASK_IO_THREADS	2
#define	CASK_IO_AIO	3

/*
 * Start ZFS. Later calls only change the bounds on memory. *engine: the engine
 * that is wanted, then the one that runs; *why: the errno of a faster one that
 * does not work.
 */
int cask_init(uint64_t arc_max, uint64_t dirty_max, uint64_t hostid,
    int *engine, int *why);

/* requests to extents' files that have begun, and that have ended */
void cask_io_state(uint64_t *words);
/* Whether writes to a full file system are to wait, and whether some do. */
void cask_wait_for_space(int on);
int cask_waits_for_space(void);
/* Returns how often ZFS has suspended a pool of this process. */
int cask_suspensions(void);

/*
 * Calls that are begun with a number, and for which no thread of Go's waits.
 * cask_async_ended returns how many have ended, at most max, and for each one:
 * number, answer, operations performed. Until then the call's memory belongs to
 * C.
 *
 * Read the eventfd of cask_async_event (-1: errno), then call cask_async_ended
 * until it returns fewer than max. Only one thread at a time may do that.
 */
#define	CASK_ASYNC_WORDS	3
uint64_t cask_async_ended(uint64_t *words, uint64_t max);
int cask_async_event(void);

/* ---- vhost-user ---- */

typedef struct cask_vhost cask_vhost;

/* A connection: see vhostuser.Session. */
typedef struct {
	char *memory;
	uint32_t bytes, entries, available_at, used_at, free_at, transfer;
	int kick, call, socket;
	int scsi_block;		/* bytes; 0 for virtio-blk */
	_Bool durable, discard, poll;
} cask_ring;

/* A disk without a connection: requests wait. free(3) releases it. */
cask_vhost *cask_vhost_new(void);
/* From now on path stands for v; with NULL for a file again. */
void cask_vhost_name(const char *path, cask_vhost *v);
void cask_vhost_connect(cask_vhost *v, cask_ring r, uint64_t size);
/* Take answers until the connection ends. */
int cask_vhost_serve(cask_vhost *v);
/* There will be no connection any more: requests fail. */
void cask_vhost_fail(cask_vhost *v);

/* ---- extents ---- */

/* Returns 1 when the pool on the extent does not use the page cache. */
int cask_direct(const char *path);

/*
 * From now on the extent is encrypted with key, which has 64 bytes; with NULL
 * it is not. Its pool is not open.
 */
int cask_use_key(const char *path, const void *key);

/*
 * fd has the lock on the extent; -1: nothing has it any more. Labels and raw
 * I/O use it, because another file may get the path. Earlier errors do not count.
 */
void cask_locked(const char *path, int fd);

/*
 * The extent as it is on the disk, past the cipher and the pool. After a failed
 * flush all later ones fail.
 */
int cask_raw_read(const char *path, void *buf, size_t len, uint64_t off);
int cask_raw_write(const char *path, void *buf, size_t len, uint64_t off);
int cask_raw_flush(const char *path);

/*
 * Returns the errno of the first write of the extent that failed since it was
 * opened, or else of the first flush or read. Bad sectors do not count.
 */
int cask_io_error(const char *path);

/* what the extent's label says. ENOENT: it is blank; EILSEQ: it has no label */
int cask_label(const char *path, char *name, char *comment, size_t len,
    uint64_t *min_bytes);

typedef struct {
	uint64_t size;
	uint64_t block_size;
	int compress;		/* 0 off, 1 lz4, 2 zstd */
	_Bool deduplicate;
} cask_shape;

int cask_create(const char *pool, const char *path, const char *comment,
    cask_shape shape);
int cask_import(const char *pool, const char *path);
int cask_export(const char *pool);

/* ---- the volume ---- */

typedef struct {
	uint64_t parents;	/* indirect blocks in the volume's own cache */
	_Bool records;		/* ZFS caches those that are read at random */
	uint64_t table;		/* most bytes of the deduplication table */
} cask_cache;

/* With accept_loss, a replay goes on without what it cannot read. */
int cask_open(const char *pool, const char *path, cask_cache cache,
    _Bool accept_loss, cask_vol **out);
/* v is gone afterwards, unless the answer is CASK_SUSPENDED. May block. */
int cask_close(cask_vol *v);

/*
 * Import the pool and open the volume read-only, without a replay. Only
 * cask_info, cask_get_*, cask_snap_next and cask_view_* may use it.
 */
int cask_view_open(const char *pool, const char *path, cask_vol **out);
int cask_view_read(cask_vol *v, uint64_t off, uint64_t len, void *buf);
int cask_view_close(cask_vol *v);

/* In bytes. It is set when the pool is created. */
uint64_t cask_metaslab_size(cask_vol *v);

/* size, block size, mark, synced TXG, spilled records */
#define	CASK_INFO_WORDS	5
void cask_info(cask_vol *v, uint64_t *words);
/* Bytes that are allocated in the pool, and that the volume can still take. */
void cask_space(cask_vol *v, uint64_t *used, uint64_t *room);

typedef struct {
	uint64_t data;		/* bytes of the records that are no holes */
	uint64_t stored;	/* what they take, with their indirect blocks */
	uint64_t deduplicated;	/* bytes that this saves in the pool */
	_Bool table_full;
} cask_saved;

void cask_savings(cask_vol *v, cask_saved *out);
int cask_deduplicates(cask_vol *v);
int cask_suspended(cask_vol *v);
/* Use the space of an extent whose file has grown. May block. */
int cask_expand(cask_vol *v);
/* Drop what is cached and clean, and give free memory back to the kernel. */
void cask_give_back(cask_vol *v);

/* kinds of operations */
#define	CASK_OP_WRITE	1
#define	CASK_OP_UNMAP	2
#define	CASK_OP_REBASE	3
#define	CASK_OP_RESIZE	4

/*
 * an operation: kind, seq, base, offset, length, address of the data, its
 * number
 */
#define	CASK_OP_WORDS	7

/*
 * Perform n operations. *done: how many were performed. EAGAIN: the next one
 * would block, and may_block is 0.
 */
int cask_apply(cask_vol *v, const uint64_t *ops, uint64_t n, uint64_t *done,
    int may_block);
/*
 * The data of a write whose number is not 0 must stay as it is until this
 * function returns the number. It returns at most max numbers, of all volumes.
 * Only one thread at a time may call it.
 */
uint64_t cask_let_go(uint64_t *numbers, uint64_t max);

int cask_read(cask_vol *v, uint64_t off, uint64_t len, void *buf);
/*
 * Begin n reads: volume, offset, length, address, number. The answer replaces
 * the number: 0, CASK_ASYNC, or EAGAIN when cask_read has to do it. stay: there
 * is one read, and this thread does it itself.
 */
#define	CASK_READ_WORDS	5
void cask_read_start(uint64_t *reads, uint64_t n, int stay);

/* Make everything stable: by the intent log, or by syncing its TXG. */
int cask_flush(cask_vol *v);
int cask_sync(cask_vol *v);

/*
 * What has changed after seq since: up to max (offset, length) pairs, merged
 * until they fit. txg, if it is not 0: everything that changed after since was
 * born after it.
 */
int cask_changed(cask_vol *v, uint64_t since, uint64_t txg, uint64_t *pairs,
    uint64_t max, uint64_t *n);

/* the replica's record */
int cask_set_meta(cask_vol *v, const void *buf, uint64_t len);
/* ENOENT: none was ever set */
int cask_get_meta(cask_vol *v, void *buf, uint64_t max, uint64_t *len);

/* the description of the volume; it is stable with its TXG */
int cask_set_description(cask_vol *v, const void *buf, uint64_t len);
/* ENOENT: none was ever set */
int cask_get_description(cask_vol *v, void *buf, uint64_t max, uint64_t *len);

/*
 * What the replay of the log has lost, as "offset+length …", until it is
 * forgotten. text has CASK_LOST_BYTES.
 */
#define	CASK_LOST_BYTES	1024
int cask_lost(cask_vol *v, char *text);
int cask_forget_lost(cask_vol *v);

/* ---- the journal; all of these may block ---- */

#define	CASK_RING_BYTES	(16 << 20)	/* frozen */

/* the key that the pool names; 0: none */
int cask_ring_key(cask_vol *v, uint64_t *key);
/* Find the blocks of the ring. ENOENT: there is none that can be used */
int cask_ring_find(cask_vol *v);
int cask_ring_make(cask_vol *v);
/* After an error, the parts that could be read are there. */
int cask_ring_read(cask_vol *v, void *buf);
/* It is stable on return. */
int cask_ring_write(cask_vol *v, uint64_t off, uint64_t len, void *buf);

/* a record: its number, address of its data, rewritten */
#define	CASK_RECORD_WORDS	3

/* As journal.Pool.Load. An address may be 0. */
int cask_load(cask_vol *v, const uint64_t *records, uint64_t n);

#define	CASK_SPILL_BYTES	(128 << 20)	/* in one write-back */

/* As journal.Pool.CanWait. */
int cask_can_wait(cask_vol *v);
/* There will be no write-back. If the pool waits for one, it is suspended. */
void cask_journal_failed(cask_vol *v);

/* ---- long calls; they may block ---- */

#define	CASK_CALL_APPLY		1	/* cask_apply */
#define	CASK_CALL_LOAD		2	/* cask_load */
#define	CASK_CALL_WRITE_BACK	3	/* as journal.Pool.WriteBack */
#define	CASK_CALL_REDO		4	/* the journal, after a crash */
#define	CASK_CALL_SPILL		5	/* as journal.Pool.Spill */
#define	CASK_CALL_TRIM		6	/* trim_next, with n small ranges */
#define	CASK_CALL_FLUSH_SPILLS	7	/* the disk makes them stable */

#define	CASK_TRIM_ALL		0	/* as n: all free space of a metaslab */

typedef struct {
	int kind;
	uint64_t n;		/* operations or records */
	uint64_t seq, key;	/* of a write-back */
	_Bool tainted;
} cask_call;

/* Begin it on a C thread. See cask_async_ended. */
void cask_start(cask_vol *v, cask_call call, const uint64_t *words,
    uint64_t number);

/* ---- snapshots; a name has room for CASK_NAME bytes ---- */

#define	CASK_NAME	256
#define	CASK_SNAP_WORDS	4	/* seq, size, seq of its drop, creation TXG */

int cask_snap_take(cask_vol *v, const char *name, uint64_t seq);
int cask_snap_describe(cask_vol *v, const char *name, uint64_t *words);
/* the snapshot after *cookie, which is 0 at first. ENOENT: there is none */
int cask_snap_next(cask_vol *v, uint64_t *cookie, char *name, uint64_t *words);
/* Note that operation seq drops it; 0: that none does. */
int cask_snap_doom(cask_vol *v, const char *name, uint64_t seq);
/* EBUSY while it is open */
int cask_snap_destroy(cask_vol *v, const char *name);
int cask_snap_rename(cask_vol *v, const char *name, const char *to);

int cask_snap_open(cask_vol *v, const char *name, cask_snap **out);
void cask_snap_close(cask_snap *s);
uint64_t cask_snap_size(cask_snap *s);
int cask_snap_read(cask_snap *s, uint64_t off, uint64_t len, void *buf);
/* as cask_get_meta, when the snapshot was taken */
int cask_snap_meta(cask_snap *s, void *buf, uint64_t max, uint64_t *len);
/* as cask_changed, when the snapshot was taken */
int cask_snap_changed(cask_vol *v, cask_snap *s, uint64_t since, uint64_t txg,
    uint64_t *pairs, uint64_t max, uint64_t *n);
/* The blocks of s that are no holes, and all below unreadable metadata. */
int cask_snap_allocated(cask_vol *v, cask_snap *s, uint64_t *pairs,
    uint64_t max, uint64_t *n);
/* Take mark, size and checkpoints from s. They are stable on return. */
int cask_snap_return(cask_vol *v, cask_snap *s);

/*
 * A temporary snapshot. cask_thaw destroys it, or the next open does. s is gone
 * after cask_thaw, whatever the answer is.
 */
int cask_freeze(cask_vol *v, cask_snap **out);
int cask_thaw(cask_vol *v, cask_snap *s);

/*
 * Digests of n pieces of len bytes from off on. They cover what block pointers
 * say of the content, not where it is or when it was written. No block may
 * cross a piece.
 */
#define	CASK_DIGEST_WORDS	4	/* sum (2), bytes held, read */
int cask_digest(cask_snap *s, uint64_t off, uint64_t len, uint64_t n,
    uint64_t *words);

/* ---- scrubs ---- */

/* running, paused, bytes done, bytes in all, errors, time of the end */
#define	CASK_SCRUB_WORDS	6

/* Begin a scrub, continue a paused one, or pause it. */
int cask_scrub(cask_vol *v, int pause);
void cask_scrub_status(cask_vol *v, uint64_t *words);
/*
 * (offset, length) pairs of blocks that could not be read since the last call.
 * *others: how many are not of the volume's content, or were too many to list.
 */
void cask_found(cask_vol *v, uint64_t *pairs, uint64_t max, uint64_t *n,
    uint64_t *others);

/* ---- for tests ---- */

/*
 * From now on, calls on extents' files fail: 1 writes, 2 reads, 4 flushes;
 * writes of data, but not of labels: 8 the file system is full, 64 a quota is
 * used up, 128 an error of the disk. 16: trims do nothing. 32: reads pause
 * between their looks.
 */
void cask_file_fault(int kinds);
/* The sector at off of the file cannot be read until it is written. */
void cask_bad_sector(int fd, uint64_t off, int error);
/* Write an undo log of what a loss of power could undo to fd. */
void cask_undo_log(int fd);

#define	CASK_COUNT_WORDS	4	/* reads, writes, flushes, bytes */
void cask_io_counts(uint64_t *words);

#endif
