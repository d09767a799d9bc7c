//go:build caskzfs

/* ZFS's scrub, and the blocks that it or a read has found unreadable. */
#include "volume.h"
#include <sys/dsl_scan.h>

int
cask_scrub(cask_vol *v, int pause)
{
	if (spa_suspended(v->spa))
		return (CASK_SUSPENDED);
	if (pause)
		return (spa_scrub_pause_resume(v->spa, POOL_SCRUB_PAUSE));
	int e = spa_scan(v->spa, POOL_SCAN_SCRUB);
	return (e == ECANCELED ? 0 : e);	/* a paused one continues */
}

void
cask_scrub_status(cask_vol *v, uint64_t *words)
{
	dsl_scan_t *scn = spa_get_dsl(v->spa)->dp_scan;
	const dsl_scan_phys_t *p = &scn->scn_phys;
	int is_scrub = p->scn_func == POOL_SCAN_SCRUB;

	memset(words, 0, CASK_SCRUB_WORDS * sizeof (*words));
	if (!is_scrub)
		return;
	words[0] = p->scn_state == DSS_SCANNING;
	words[1] = words[0] && dsl_scan_is_paused_scrub(scn);
	words[2] = MIN(p->scn_examined, p->scn_to_examine);
	words[3] = p->scn_to_examine;
	words[4] = p->scn_errors;
	words[5] = p->scn_state == DSS_FINISHED ? p->scn_end_time : 0;
}

/* Where the content below a block lies in the volume. */
static void
extent_of(cask_vol *v, const unreadable_t *b, uint64_t *pair)
{
	uint64_t shift = (v->dn->dn_indblkshift - SPA_BLKPTRSHIFT) * b->level;
	uint64_t span = v->block_size << MIN(shift, 40);

	pair[0] = MIN(b->blkid * span, v->size);
	pair[1] = MIN(span, v->size - pair[0]);
}

typedef struct {
	cask_vol *vol;
	uint64_t *pairs;
	uint64_t max;
	uint64_t n;
	uint64_t others;
} found_t;

static int
take(const unreadable_t *b, void *arg)
{
	found_t *f = arg;

	if (f->n == f->max)
		return (0);
	if (b->object == DATA_OBJ && b->level >= 0)
		extent_of(f->vol, b, &f->pairs[2 * f->n++]);
	else
		f->others++;
	return (1);
}

void
cask_found(cask_vol *v, uint64_t *pairs, uint64_t max, uint64_t *n,
    uint64_t *others)
{
	found_t f = { .vol = v, .pairs = pairs, .max = max };

	*others = unreadable_take(v->spa, take, &f);
	*others += f.others;
	*n = f.n;
}
