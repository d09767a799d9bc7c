//go:build caskzfs

/*
 * Changes that birth times do not show.
 *
 * A hole is written, and zeroed or unmapped again within the same TXG. That
 * leaves no trace in the tree, but the block did change. Such ranges are called
 * ghosts. The mark record has them with their TXG. When it is full, neighbours
 * are joined. A hashed bit map has the blocks written in the open TXG. It may
 * name too many, never too few.
 *
 * Zeroes that an operation without a Seq puts over a hole are ghosts, too. They
 * come from another replica, where the block has changed: see store.Past.
 *
 * Everything below an indirect block is freed. ZFS then clears its cached copy,
 * with the births of the holes, and a later write may use that copy. So a hole
 * without a birth was never written, or is one of these. REGION_OBJ says where
 * the second is possible.
 */
#include "volume.h"

#define	FRESH_BITS	(FRESH_BYTES * 8ULL)
#define	SEARCH_MAX	65536	/* blocks; longer unmaps name too many */

static uint64_t
bit_of(uint64_t block)
{
	return ((block * 0x9e3779b97f4a7c15ULL) >> 44);
}

_Static_assert(FRESH_BITS == 1ULL << (64 - 44), "bit_of's shift");

static int
is_fresh(cask_vol *v, uint64_t block)
{
	uint64_t bit = bit_of(block);

	return ((v->fresh[bit / 64] >> (bit % 64)) & 1);
}

static void
set_fresh(cask_vol *v, uint64_t block)
{
	uint64_t bit = bit_of(block);

	v->fresh[bit / 64] |= 1ULL << (bit % 64);
	v->fresh_min = MIN(v->fresh_min, block);
	v->fresh_max = MAX(v->fresh_max, block);
}

static void
fresh_txg(cask_vol *v, dmu_tx_t *tx)
{
	uint64_t txg = dmu_tx_get_txg(tx);

	if (v->fresh_txg == txg)
		return;
	if (v->fresh_min <= v->fresh_max)
		memset(v->fresh, 0, FRESH_BYTES);
	v->fresh_txg = txg;
	v->fresh_min = UINT64_MAX;
	v->fresh_max = 0;
}

/* Make one of ghosts i and i + 1. */
static void
join(mark_t *m, uint64_t i)
{
	ghost_t *a = &m->ghosts[i], *b = a + 1;
	uint64_t end = MAX(a->off + a->len, b->off + b->len);

	a->len = end - a->off;
	a->txg = MAX(a->txg, b->txg);
	memmove(b, b + 1, (m->ghost_slots - i - 2) * sizeof (*b));
	m->ghost_slots--;
}

/* How many bytes get a newer TXG when ghost a is joined with the next one. */
static uint64_t
join_cost(const ghost_t *a)
{
	const ghost_t *b = a + 1;
	uint64_t gap = b->off - (a->off + a->len);

	if (a->txg == b->txg)
		return (gap);
	return (gap + (a->txg < b->txg ? a->len : b->len));
}

/* Join the two neighbours that make later answers grow least. */
static void
make_room(mark_t *m)
{
	uint64_t best = 0, least = UINT64_MAX;

	for (uint64_t i = 0; i + 1 < m->ghost_slots; i++) {
		uint64_t cost = join_cost(&m->ghosts[i]);
		if (cost < least) {
			least = cost;
			best = i;
		}
	}
	join(m, best);
}

/*
 * Insert g, which needs up to two free slots. Older ghosts keep their TXG
 * outside of it: a rebuild can leave very large ones, and a small change must
 * not bring all of such a ghost back into the answers.
 */
static void
insert(mark_t *m, ghost_t g)
{
	ghost_t *all = m->ghosts, with[3];
	uint64_t end = g.off + g.len, i = 0, n = 0;

	while (i < m->ghost_slots && all[i].off + all[i].len <= g.off)
		i++;
	uint64_t k = i;	/* g overlaps i up to, but without, k */
	while (k < m->ghost_slots && all[k].off < end)
		k++;
	if (i < k && all[i].off < g.off) {
		with[n] = all[i];
		with[n++].len = g.off - all[i].off;
	}
	with[n++] = g;
	if (i < k && all[k - 1].off + all[k - 1].len > end) {
		with[n++] = (ghost_t){ .txg = all[k - 1].txg, .off = end,
		    .len = all[k - 1].off + all[k - 1].len - end };
	}
	memmove(&all[i + n], &all[k], (m->ghost_slots - k) * sizeof (*all));
	memcpy(&all[i], with, n * sizeof (*all));
	m->ghost_slots = m->ghost_slots - (k - i) + n;
}

/* The caller's tx has made the mark record writable. */
static void
add(cask_vol *v, uint64_t first, uint64_t last)
{
	mutex_enter(&v->mark_lock);
	mark_t *m = mark_of(v);
	while (m->ghost_slots > GHOST_SLOTS - 2)
		make_room(m);
	insert(m, (ghost_t){ .txg = v->fresh_txg, .off = first * v->block_size,
	    .len = (last - first + 1) * v->block_size });
	mutex_exit(&v->mark_lock);
}

void
ghost_write(cask_vol *v, uint64_t off, uint64_t len, const char *data,
    dmu_tx_t *tx)
{
	fresh_txg(v, tx);
	for (uint64_t end = off + len; off < end; ) {
		uint64_t block = off / v->block_size;
		uint64_t n = MIN((block + 1) * v->block_size, end) - off;
		if (!all_zero(data, n))
			set_fresh(v, block);
		else if (is_fresh(v, block))
			add(v, block, block);
		off += n;
		data += n;
	}
}

void
ghost_unmap(cask_vol *v, uint64_t off, uint64_t len, dmu_tx_t *tx)
{
	fresh_txg(v, tx);
	if (len == 0 || v->fresh_min > v->fresh_max)
		return;
	uint64_t first = MAX(off / v->block_size, v->fresh_min);
	uint64_t last = MIN((off + len - 1) / v->block_size, v->fresh_max);
	if (first > last)
		return;
	if (last - first < SEARCH_MAX) {
		while (first <= last && !is_fresh(v, first))
			first++;
		while (last > first && !is_fresh(v, last))
			last--;
	}
	if (first <= last)
		add(v, first, last);
}

void
ghost_add(cask_vol *v, uint64_t off, uint64_t len, dmu_tx_t *tx)
{
	fresh_txg(v, tx);
	add(v, off / v->block_size, (off + len - 1) / v->block_size);
}

int
has_zero_piece(cask_vol *v, uint64_t off, uint64_t len, const char *data)
{
	for (uint64_t end = off + len; off < end; ) {
		uint64_t n = MIN(align_down(off, v->block_size) + v->block_size,
		    end) - off;
		if (all_zero(data, n))
			return (1);
		off += n;
		data += n;
	}
	return (0);
}

void
region_hold(cask_vol *v, uint64_t off, uint64_t len, dmu_tx_t *tx)
{
	if (len == 0)
		return;
	uint64_t first = off / v->region, last = (off + len - 1) / v->region;
	dmu_tx_hold_write(tx, REGION_OBJ, first * sizeof (uint64_t),
	    (last - first + 1) * sizeof (uint64_t));
}

void
region_set(cask_vol *v, uint64_t off, uint64_t len, dmu_tx_t *tx)
{
	uint64_t txgs[REGION_BLOCK / sizeof (uint64_t)];
	const uint64_t max = sizeof (txgs) / sizeof (txgs[0]);

	if (len == 0)
		return;
	uint64_t i = off / v->region, last = (off + len - 1) / v->region;
	for (uint64_t k = 0; k < MIN(max, last - i + 1); k++)
		txgs[k] = dmu_tx_get_txg(tx);
	while (i <= last) {
		uint64_t n = MIN(max - i % max, last - i + 1);
		dmu_write(v->os, REGION_OBJ, i * sizeof (uint64_t),
		    n * sizeof (uint64_t), txgs, tx, DMU_READ_NO_PREFETCH);
		i += n;
	}
}

uint64_t
ghost_copy_of(const mark_t *m, uint64_t txg, ghost_t *out)
{
	uint64_t n = 0;

	for (uint64_t i = 0; i < m->ghost_slots; i++) {
		if (m->ghosts[i].txg > txg)
			out[n++] = m->ghosts[i];
	}
	return (n);
}

uint64_t
ghost_copy(cask_vol *v, uint64_t txg, ghost_t *out)
{
	mutex_enter(&v->mark_lock);
	uint64_t n = ghost_copy_of(mark_of(v), txg, out);
	mutex_exit(&v->mark_lock);
	return (n);
}
