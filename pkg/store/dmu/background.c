//go:build caskzfs

/* Long calls run on threads of C's, so that they keep no processor of Go's. */
#include "volume.h"

/* Each suspended pool may keep some without end. */
#define	THREADS	1024

static pthread_once_t once = PTHREAD_ONCE_INIT;
static taskq_t *threads;

static void
start_threads(void)
{
	threads = taskq_create("cask-apply", THREADS, 0, 0, 0, 0);
}

typedef struct {
	async_t async;
	cask_vol *vol;
	cask_call call;
	const uint64_t *words;
} background_t;

static int
perform(background_t *b)
{
	const cask_call *c = &b->call;

	switch (c->kind) {
	case CASK_CALL_APPLY:
		return (cask_apply(b->vol, b->words, c->n, &b->async.done, 1));
	case CASK_CALL_LOAD:
		return (cask_load(b->vol, b->words, c->n));
	case CASK_CALL_SPILL:
		return (spill_records(b->vol, (const record_t *)b->words,
		    c->n));
	case CASK_CALL_FLUSH_SPILLS:
		return (spill_flush(b->vol));
	case CASK_CALL_WRITE_BACK:
		return (write_back_table(b->vol, b->words, c));
	case CASK_CALL_TRIM:
		b->async.done = trim_next(b->vol->spa, b->vol->trimmer,
		    &b->vol->next_trim, c->n);
		return (0);
	case CASK_CALL_REDO:
		return (redo_writes(b->vol, (const op_t *)b->words, c->n));
	}
	return (EINVAL);
}

static void
run(void *arg)
{
	background_t *b = arg;

	b->async.answer = perform(b);
	async_end(&b->async);
}

void
cask_start(cask_vol *v, cask_call call, const uint64_t *words, uint64_t number)
{
	background_t *b = malloc(sizeof (*b));

	VERIFY3P(b, !=, NULL);
	*b = (background_t){ .async.ended.number = number, .vol = v,
	    .call = call, .words = words };
	(void) pthread_once(&once, start_threads);
	VERIFY(taskq_dispatch(threads, run, b, TQ_SLEEP) != TASKQID_INVALID);
}
