//go:build caskzfs

/*
 * Content that the replay of the log gives up.
 *
 * An operation of the log may change a block in part, and the block cannot be
 * read. Without this, the volume would never open again. So the rest of the
 * block becomes zeroes, and a property of the dataset says where, until
 * cask_forget_lost. The property is on the disk before the block is
 * overwritten. That also shows that the disk takes writes. A block that can be
 * read after that is not lost: the disk was away for a moment.
 */
#include "volume.h"

#define	PROP_LOST	"cask:lost"	/* "offset+length …", bytes */

typedef struct {
	char *text;
	size_t len;
	uint64_t gap;		/* ranges that are no further apart become one */
	uint64_t off, end;	/* the range that is not printed yet */
	int full;
} print_t;

static void
print_range(print_t *p)
{
	if (p->off == p->end)
		return;
	int n = snprintf(p->text, p->len, "%llu+%llu ", (u_longlong_t)p->off,
	    (u_longlong_t)(p->end - p->off));
	if (n >= p->len) {
		p->full = 1;
		return;
	}
	p->text += n;
	p->len -= n;
}

static void
join_range(void *arg, uint64_t off, uint64_t len)
{
	print_t *p = arg;

	if (p->off == p->end || off - p->end > p->gap) {
		print_range(p);
		p->off = off;
	}
	p->end = off + len;
}

/*
 * Fails when there are too many to list: then the log stays, and open fails.
 * With accept_loss, the nearest ones are listed as one.
 */
int
lost_note(cask_vol *v)
{
	if (v->lost == NULL)
		return (0);
	for (uint64_t gap = 0; ; gap = 2 * gap + v->block_size) {
		char text[CASK_LOST_BYTES] = "";
		print_t p = { text, sizeof (text), gap };

		zfs_range_tree_walk(v->lost, join_range, &p);
		print_range(&p);
		if (!p.full) {
			return (dsl_prop_set_string(v->name, PROP_LOST,
			    ZPROP_SRC_LOCAL, text));
		}
		if (!v->accept_loss)
			return (ECKSUM);
	}
}

/* Begin with the notes of an earlier replay that a crash has cut short. */
static void
load(cask_vol *v)
{
	char text[CASK_LOST_BYTES], *at = text;
	unsigned long long off, len;
	int n;

	v->lost = ranges_create();
	if (cask_lost(v, text) != 0)
		return;
	for (; sscanf(at, "%llu+%llu %n", &off, &len, &n) == 2; at += n) {
		zfs_range_tree_clear(v->lost, off, len);
		zfs_range_tree_add(v->lost, off, len);
	}
}

void
lost_add(cask_vol *v, uint64_t off, uint64_t len)
{
	if (v->lost == NULL)
		load(v);
	zfs_range_tree_clear(v->lost, off, len);
	zfs_range_tree_add(v->lost, off, len);
}

typedef struct {
	uint64_t blkid[2];	/* first and last block of an operation */
	int n;
} edges_t;

static int
unreadable(cask_vol *v, uint64_t blkid)
{
	char byte;
	int e = read_blocks(v->dn, blkid * v->block_size, 1, &byte);

	return (e == ECKSUM || e == EIO);
}

static void
add_unreadable(cask_vol *v, uint64_t blkid, void *arg)
{
	edges_t *bad = arg;

	if (unreadable(v, blkid))
		bad->blkid[bad->n++] = blkid;
}

static int
overwrite(cask_vol *v, uint64_t blkid)
{
	op_t op = { .kind = CASK_OP_WRITE, .off = blkid * v->block_size,
	    .len = v->block_size };
	char *zeroes = calloc(1, v->block_size);

	if (zeroes == NULL)
		return (ENOMEM);
	op.data = (uintptr_t)zeroes;
	int e = apply_writes(v, &op, 1, 1);
	free(zeroes);
	return (e);
}

int
lost_below(cask_vol *v, const op_t *op)
{
	edges_t bad = { .n = 0 };
	int e = check_parents(v, op->off, op->len);

	if (e != 0)
		return (e);
	each_partial(v, op, 1, add_unreadable, &bad);
	if (bad.n == 0)
		return (ECKSUM);	/* the content can be read */
	for (int i = 0; i < bad.n; i++)
		lost_add(v, bad.blkid[i] * v->block_size, v->block_size);
	e = lost_note(v);
	for (int i = 0; e == 0 && i < bad.n; i++) {
		if (unreadable(v, bad.blkid[i]))
			e = overwrite(v, bad.blkid[i]);
		else
			zfs_range_tree_clear(v->lost, bad.blkid[i] *
			    v->block_size, v->block_size);
	}
	return (e);
}

void
lost_written(cask_vol *v, const op_t *op)
{
	if (v->lost != NULL && op->len > 0)
		zfs_range_tree_clear(v->lost, op->off, op->len);
}

void
lost_free(cask_vol *v)
{
	if (v->lost == NULL)
		return;
	zfs_range_tree_vacate(v->lost, NULL, NULL);
	zfs_range_tree_destroy(v->lost);
}

int
cask_lost(cask_vol *v, char *text)
{
	int e = dsl_prop_get(v->name, PROP_LOST, 1, CASK_LOST_BYTES, text,
	    NULL);

	if (e == ENOENT)
		*text = '\0';
	return (e == ENOENT ? 0 : e);
}

int
cask_forget_lost(cask_vol *v)
{
	if (spa_suspended(v->spa))
		return (CASK_SUSPENDED);
	return (dsl_prop_set_string(v->name, PROP_LOST, ZPROP_SRC_LOCAL, ""));
}
