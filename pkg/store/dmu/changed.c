//go:build caskzfs

/*
 * What has changed since a checkpoint: blocks and holes that were born after
 * its TXG, and what birth times do not show (ghost.c). The answer may have
 * more, never less.
 */
#include "volume.h"
#include <sys/dmu_traverse.h>

typedef struct {
	uint64_t *pairs;
	uint64_t n;
	uint64_t max;
	uint64_t gap;		/* closer extents are joined */
	uint64_t block_size;
	uint64_t below;		/* blocks below one indirect block */
	uint64_t passed;	/* where the traversal went on last; see pass */
	uint64_t size;
	uint64_t since;
	uint64_t region;
	uint64_t nregions;
	uint64_t *regions;	/* REGION_OBJ */
	ghost_t ghosts[GHOST_SLOTS];
	uint64_t nghosts;
	uint64_t ghost;		/* the next one to cut */
	uint64_t *holes;	/* pairs: the ghosts without their data */
	uint64_t nholes;
	uint64_t hole;		/* the next one to collect */
	int skip_holes;
} collect_t;

/* Double the gap, and join the extents that are closer now. */
static void
coarsen(collect_t *c)
{
	uint64_t k = 0;

	c->gap = c->gap == 0 ? c->block_size : c->gap * 2;
	for (uint64_t i = 1; i < c->n; i++) {
		uint64_t *last = &c->pairs[2 * k];
		uint64_t *next = &c->pairs[2 * i];
		if (next[0] - (last[0] + last[1]) <= c->gap) {
			last[1] = next[0] + next[1] - last[0];
			continue;
		}
		k++;
		c->pairs[2 * k] = next[0];
		c->pairs[2 * k + 1] = next[1];
	}
	c->n = MIN(c->n, k + 1);
}

/* Add the range to the last extent, if it is close enough. */
static int
extend(collect_t *c, uint64_t off, uint64_t len)
{
	if (c->n == 0)
		return (0);
	uint64_t *last = &c->pairs[2 * (c->n - 1)];
	if (off > last[0] + last[1] + c->gap)
		return (0);
	last[1] = MAX(last[1], off + len - last[0]);
	return (1);
}

static void
collect_one(collect_t *c, uint64_t off, uint64_t len)
{
	if (off >= c->size)
		return;
	len = MIN(len, c->size - off);
	while (!extend(c, off, len)) {
		if (c->n < c->max) {
			c->pairs[2 * c->n] = off;
			c->pairs[2 * c->n + 1] = len;
			c->n++;
			return;
		}
		coarsen(c);
	}
}

/* Collect what is left of the ghosts before off, and skip len bytes there. */
static void
cut_ghosts(collect_t *c, uint64_t off, uint64_t len)
{
	for (; c->ghost < c->nghosts; c->ghost++) {
		ghost_t *g = &c->ghosts[c->ghost];
		uint64_t end = g->off + g->len;
		if (g->off < off)
			collect_one(c, g->off, MIN(end, off) - g->off);
		if (end > off + len) {
			g->off = MAX(g->off, off + len);
			g->len = end - g->off;
			return;
		}
	}
}

/* Cut each block with data out of the ghosts. Descend only where they are. */
static int
visit_ghosts(spa_t *spa, zilog_t *zilog, const blkptr_t *bp,
    const zbookmark_phys_t *zb, const dnode_phys_t *dnp, void *arg)
{
	collect_t *c = arg;

	(void) spa, (void) zilog;
	if (zb->zb_level < 0 || bp == NULL || BP_IS_HOLE(bp) ||
	    zb->zb_object == DMU_META_DNODE_OBJECT)
		return (0);
	if (zb->zb_object != DATA_OBJ)
		return (zb->zb_level > 0 ? TRAVERSE_VISIT_NO_CHILDREN : 0);
	uint64_t span = c->block_size *
	    bp_span_in_blocks(dnp->dn_indblkshift, zb->zb_level);
	uint64_t off = zb->zb_blkid * span;
	cut_ghosts(c, off, zb->zb_level == 0 ? span : 0);
	if (zb->zb_level == 0 ||
	    (c->ghost < c->nghosts && c->ghosts[c->ghost].off < off + span))
		return (0);
	return (TRAVERSE_VISIT_NO_CHILDREN);
}

/*
 * Find the holes in the ghosts. Joined ghosts can span most of the volume, and
 * a block with data needs none: if it has changed, its birth says so. Behind an
 * unreadable indirect block the ghosts stay whole.
 */
static int
find_holes(collect_t *c, cask_snap *s)
{
	uint64_t *answer = c->pairs;

	if (c->nghosts == 0)
		return (0);
	c->holes = malloc(2 * c->max * sizeof (*c->holes));
	if (c->holes == NULL)
		return (ENOMEM);
	c->pairs = c->holes;
	if (c->since != 0)	/* else all data is listed anyway */
		(void) traverse_dataset(dmu_objset_ds(s->os), 0,
		    TRAVERSE_PRE | TRAVERSE_PREFETCH_METADATA, visit_ghosts, c);
	cut_ghosts(c, UINT64_MAX, 0);
	c->nholes = c->n;
	c->pairs = answer;
	c->n = c->gap = 0;
	return (0);
}

/* Collect the holes in ghosts that begin before off. */
static void
collect_ghosts(collect_t *c, uint64_t off)
{
	for (; c->hole < c->nholes && c->holes[2 * c->hole] < off; c->hole++)
		collect_one(c, c->holes[2 * c->hole], c->holes[2 * c->hole + 1]);
}

/* Call this with ascending off. */
static void
collect(collect_t *c, uint64_t off, uint64_t len)
{
	collect_ghosts(c, off);
	collect_one(c, off, len);
}

/*
 * Collect the part of a hole without a birth that may have been zeroed since
 * then.
 */
static void
collect_zeroed(collect_t *c, uint64_t off, uint64_t len)
{
	for (uint64_t end = MIN(off + len, c->size); off < end; ) {
		uint64_t i = off / c->region;
		uint64_t n = MIN((i + 1) * c->region, end) - off;
		if (c->regions[i] > c->since)
			collect(c, off, n);
		off += n;
	}
}

static int
visit(spa_t *spa, zilog_t *zilog, const blkptr_t *bp,
    const zbookmark_phys_t *zb, const dnode_phys_t *dnp, void *arg)
{
	collect_t *c = arg;

	(void) spa, (void) zilog;
	/* damage there does not matter */
	if (zb->zb_object == RING_OBJ || zb->zb_object == DESCRIPTION_OBJ)
		return (TRAVERSE_VISIT_NO_CHILDREN);
	if (zb->zb_object != DATA_OBJ || zb->zb_level < 0 || bp == NULL)
		return (0);
	if (c->skip_holes && BP_IS_HOLE(bp))
		return (0);
	if (zb->zb_level > 0 && !BP_IS_HOLE(bp))
		return (0);
	uint64_t span = c->block_size *
	    bp_span_in_blocks(dnp->dn_indblkshift, zb->zb_level);
	if (BP_GET_LOGICAL_BIRTH(bp) > c->since)
		collect(c, zb->zb_blkid * span, span);
	else if (BP_GET_LOGICAL_BIRTH(bp) == 0)
		collect_zeroed(c, zb->zb_blkid * span, span);
	return (0);
}

/*
 * The traversal has stopped at an indirect block that cannot be read.
 * Everything below it counts as changed, and the traversal goes on behind it.
 * at is the first block below. When that is not behind the place where it went
 * on last, a higher block is unreadable. ZFS keeps two copies of those, so this
 * gives up.
 */
static int
pass(collect_t *c, zbookmark_phys_t *at)
{
	if (at->zb_object != DATA_OBJ || at->zb_blkid % c->below != 0 ||
	    at->zb_blkid < c->passed)
		return (0);
	collect(c, at->zb_blkid * c->block_size, c->below * c->block_size);
	at->zb_blkid += c->below;
	c->passed = at->zb_blkid;
	return (1);
}

static int
traverse(const char *snapshot, collect_t *c)
{
	dsl_pool_t *dp;
	dsl_dataset_t *ds;
	zbookmark_phys_t at = { 0 };
	int e = dsl_pool_hold(snapshot, FTAG, &dp);

	if (e != 0)
		return (e);
	e = dsl_dataset_hold(dp, snapshot, FTAG, &ds);
	if (e != 0) {
		dsl_pool_rele(dp, FTAG);
		return (e);
	}
	dsl_dataset_long_hold(ds, FTAG);
	dsl_pool_rele(dp, FTAG);
	do {
		e = traverse_dataset_resume(ds, c->since, &at,
		    TRAVERSE_PRE | TRAVERSE_PREFETCH_METADATA, visit, c);
	} while ((e == ECKSUM || e == EIO) && pass(c, &at));
	dsl_dataset_long_rele(ds, FTAG);
	dsl_dataset_rele(ds, FTAG);
	return (e);
}

/* Copy what the traversal has to know of the volume. */
static void
collect_init(collect_t *c, cask_vol *v, uint64_t since, uint64_t txg)
{
	c->block_size = v->block_size;
	c->below = 1ULL << (v->dn->dn_indblkshift - SPA_BLKPTRSHIFT);
	c->since = MAX(mark_txg(v, since), txg);
	c->region = v->region;
	c->nregions = c->size / v->region + 1;
	c->regions = calloc(c->nregions, sizeof (uint64_t));
}

static int
read_regions(collect_t *c, objset_t *os)
{
	if (c->regions == NULL)
		return (ENOMEM);
	return (dmu_read(os, REGION_OBJ, 0, c->nregions * sizeof (uint64_t),
	    c->regions, DMU_READ_PREFETCH));
}

static void
collect_end(collect_t *c, uint64_t *n)
{
	free(c->regions);
	collect_ghosts(c, UINT64_MAX);
	free(c->holes);
	*n = c->n;
}

int
cask_changed(cask_vol *v, uint64_t since, uint64_t txg, uint64_t *pairs,
    uint64_t max, uint64_t *n)
{
	collect_t c = { .pairs = pairs, .max = max, .size = v->size };
	cask_snap *now;

	if (spa_suspended(v->spa))
		return (CASK_SUSPENDED);
	collect_init(&c, v, since, txg);
	c.nghosts = ghost_copy(v, c.since, c.ghosts);
	int e = read_regions(&c, v->os);
	if (e == 0)
		e = cask_freeze(v, &now);
	if (e == 0) {
		e = find_holes(&c, now);
		if (e == 0)
			e = traverse(now->name, &c);
		int thawed = cask_thaw(v, now);
		e = e != 0 ? e : thawed;
	}
	collect_end(&c, n);
	return (e);
}

/* Ghosts and regions are those of the snapshot, as when it was taken. */
int
cask_snap_changed(cask_vol *v, cask_snap *s, uint64_t since, uint64_t txg,
    uint64_t *pairs, uint64_t max, uint64_t *n)
{
	collect_t c = { .pairs = pairs, .max = max, .size = s->size };
	mark_t *m = malloc(sizeof (*m));

	if (m == NULL)
		return (ENOMEM);
	collect_init(&c, v, since, txg);
	int e = mark_read(s->os, m);
	if (e == 0) {
		c.nghosts = ghost_copy_of(m, c.since, c.ghosts);
		e = read_regions(&c, s->os);
	}
	if (e == 0)
		e = find_holes(&c, s);
	if (e == 0)
		e = traverse(s->name, &c);
	collect_end(&c, n);
	free(m);
	return (e);
}

int
cask_snap_allocated(cask_vol *v, cask_snap *s, uint64_t *pairs, uint64_t max,
    uint64_t *n)
{
	collect_t c = { .pairs = pairs, .max = max, .size = s->size };

	collect_init(&c, v, 0, 0);
	c.since = 0;
	c.skip_holes = 1;
	int e = c.regions == NULL ? ENOMEM : traverse(s->name, &c);
	collect_end(&c, n);
	return (e);
}
