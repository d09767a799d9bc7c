/*
 * What the runtime offers to the volume's files. It is what ZFS runs on in this
 * process: threads, task queues, I/O, allocation, memory. It knows pools and
 * files, and nothing of the volume's format. TestLayers checks that.
 */
#ifndef CASK_DMU_RUNTIME_H
#define	CASK_DMU_RUNTIME_H

#include "zfs.h"
#include "shim.h"

/*
 * From io_stay to io_leave, this thread reads blocks itself, so that no other
 * thread has to be woken. It waits for each one before it asks for the next.
 */
void io_stay(void);
void io_leave(void);

/*
 * From io_gather to io_release, the requests of this thread are gathered. They
 * go to the kernel together: at io_release, or before the thread sleeps.
 */
void io_gather(void);
void io_release(void);

/*
 * From inline_log_begin to inline_log_end, this thread flushes zilog. When it
 * begins to wait, it runs the last log write itself, so that no thread has to
 * be woken for it, or by it.
 */
void inline_log_begin(zilog_t *zilog);
void inline_log_end(void);

/*
 * Flush the extent's file on this thread. Returns the first error of any flush
 * since the extent was opened, also of ZFS's: nothing is known to be stable
 * after one.
 */
int file_flush(const char *path);
int file_flush_error(const char *path);
/* The extent is opened again: earlier errors do not count. */
void file_forget_errors(const char *path);
/* For extents whose pool need not be open. They return an errno. */
int file_size(const char *path, uint64_t *size);
int file_read(const char *path, void *buf, size_t len, uint64_t off);

/* The first n bytes of a block that ZFS has compressed with lz4, or EIO. */
int lz4_unpack_start(const char *packed, size_t len, void *to, int n);

/* Ranges of a pool's vdev, with their memory. All is aligned to 4096 bytes. */
#define	PIECES_MAX	128

typedef struct {
	uint64_t off;
	char *data;
	uint64_t len;
} piece_t;

typedef struct {
	int n;
	piece_t of[PIECES_MAX];
} pieces_t;

/* Add a piece, or make the last one longer. */
void pieces_add(pieces_t *p, uint64_t off, char *data, uint64_t len);
/* Read or write them past ZFS. stable: as after file_flush. */
int direct_read(spa_t *spa, const pieces_t *p);
int direct_write(spa_t *spa, const pieces_t *p, int stable);
/* Begin a read. then gets arg and an errno, maybe at once, on any thread. */
void direct_read_start(spa_t *spa, piece_t piece, void (*then)(void *, int),
    void *arg);

/*
 * Once in each TXG, let the log begin at the lowest free block of its metaslab
 * again. *rewound: the TXG of the last time.
 */
void log_rewind(spa_t *spa, uint64_t *rewound);

/*
 * Give the file system what was freed in one metaslab: the next one from *next
 * on that has something. Of its small ranges only so many go, and the others
 * stay for a later call. puncher is a queue whose thread does nothing else
 * (extent_punch). With CASK_TRIM_ALL, all free space of the next metaslab goes,
 * whenever it was freed and however small it is.
 */
int trim_next(spa_t *spa, taskq_t *puncher, uint64_t *next, uint64_t small);

/* runtime_start.c: a name that ZFS does not know ends the process. */
void set_tunable(const char *name, uint64_t value);

/* Drop what is cached and clean, and give free memory back to the kernel. */
void memory_give_back(spa_t *spa);

/* A block of which ZFS can read no copy. */
typedef struct {
	spa_t *spa;
	uint64_t object;
	uint64_t blkid;
	int64_t level;
} unreadable_t;

/*
 * Call take with each such block of the pool. It returns 1 for those that are
 * to be forgotten. The answer is how many more there were, of any pool, that
 * are not listed.
 */
uint64_t unreadable_take(spa_t *spa, int (*take)(const unreadable_t *, void *),
    void *arg);
/* The pool is being closed: another one may get its address. */
void unreadable_forget(spa_t *spa);

/*
 * A list to which any thread adds, and from which one at a time takes. ended_t
 * is the first member of what is in it.
 */
typedef struct ended {
	uint64_t number;	/* Go's name for it */
	struct ended *next;
} ended_t;

typedef struct {
	ended_t *put;		/* atomic */
	ended_t *taken;
} ended_list_t;

/* Returns 1 when the list was empty. */
int ended_put(ended_list_t *l, ended_t *e);
/* Returns NULL when the list is empty. */
ended_t *ended_take(ended_list_t *l);

/*
 * A call for which no thread of Go's waits. async_end reports it to Go, and
 * frees it.
 */
typedef struct {
	ended_t ended;
	int answer;
	uint64_t done;		/* operations performed */
} async_t;

void async_end(async_t *a);

/* For tests: pause between two looks at what is read. */
void fault_pause(void);

#endif
