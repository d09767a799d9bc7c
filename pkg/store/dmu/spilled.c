//go:build caskzfs

/*
 * Spilled records: they are on the disk, and the pool does not point to them
 * yet. Reads look here before they look at an indirect block. One thread at a
 * time changes the list, and may read it without the lock.
 */
#include "volume.h"

/* The place of a record in the index: where it is, or where it belongs. */
static uint32_t *
place_of(const spilled_list_t *l, uint64_t blkid)
{
	for (uint64_t i = (blkid * 0x9e3779b97f4a7c15ULL) >> 32; ; i++) {
		uint32_t *at = &l->index[i % (2 * l->max)];
		if (*at == 0 || l->all[*at - 1].blkid == blkid)
			return (at);
	}
}

void
spilled_add(spilled_list_t *l, const spilled_t *s)
{
	mutex_enter(&l->lock);
	if (l->n == 0) {
		l->all = malloc(l->max * sizeof (*l->all));
		l->index = calloc(2 * l->max, sizeof (*l->index));
	}
	VERIFY(l->all != NULL && l->index != NULL && l->n < l->max);
	uint32_t *at = place_of(l, s->blkid);
	l->all[l->n] = *s;
	if (*at != 0)
		l->all[*at - 1].replaced = l->all[l->n].rewritten = 1;
	*at = ++l->n;
	mutex_exit(&l->lock);
}

int
spilled_find(spilled_list_t *l, uint64_t blkid, blkptr_t *bp)
{
	mutex_enter(&l->lock);
	uint32_t at = l->n == 0 ? 0 : *place_of(l, blkid);
	if (at != 0)
		*bp = l->all[at - 1].bp;
	mutex_exit(&l->lock);
	return (at != 0);
}

uint64_t
spilled_count(spilled_list_t *l)
{
	mutex_enter(&l->lock);
	uint64_t n = l->n;
	mutex_exit(&l->lock);
	return (n);
}

void
spilled_forget(spilled_list_t *l)
{
	mutex_enter(&l->lock);
	free(l->index);
	l->all = NULL;
	l->index = NULL;
	l->n = 0;
	mutex_exit(&l->lock);
}
