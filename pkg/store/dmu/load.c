//go:build caskzfs

/* What a write needs before the journal takes it: see journal.Pool.Load. */
#include "volume.h"

typedef struct {
	kmutex_t lock;
	kcondvar_t ended;
	uint64_t left;
} loads_t;

typedef struct {
	fetch_t fetch;
	loads_t *of;
	int error;
} load_t;

static void
loaded(fetch_t *f, int error)
{
	load_t *l = (load_t *)f;

	l->error = error;
	mutex_enter(&l->of->lock);
	if (--l->of->left == 0)
		cv_signal(&l->of->ended);
	mutex_exit(&l->of->lock);
}

static void
found(fetch_t *f, int error)
{
	if (error != 0 || f->to == NULL)
		loaded(f, error);
	else
		fetch_record(f, loaded);
}

/* The list first: a write-back empties it when it has changed the tree. */
static void
start(fetch_t *f)
{
	cask_vol *v = f->vol;
	uint64_t parent = f->blkid / CHILDREN;
	dmu_buf_impl_t *db;
	int e;

	if (f->to != NULL && spilled_find(&v->spilled, f->blkid, &f->bp)) {
		found(f, 0);
	} else if ((e = indirect_hold(v, 2, parent / CHILDREN, &db)) != 0) {
		loaded(f, e);
	} else {
		f->bp = indirect_child(db, parent);
		dbuf_rele(db, v);
		fetch_pointer(f, found);
	}
}

static void
fetch_all(cask_vol *v, const record_t *r, uint64_t n, load_t *all)
{
	loads_t loads = { .left = n };

	mutex_init(&loads.lock, NULL, MUTEX_DEFAULT, NULL);
	cv_init(&loads.ended, NULL, CV_DEFAULT, NULL);
	(n == 1 ? io_stay : io_gather)();
	rw_enter(&v->dn->dn_struct_rwlock, RW_READER);
	for (uint64_t i = 0; n > 1 && i < n; i++) {
		(void) dbuf_prefetch(v->dn, 2, r[i].blkid / CHILDREN / CHILDREN,
		    ZIO_PRIORITY_SYNC_READ, 0);
	}
	rw_exit(&v->dn->dn_struct_rwlock);
	for (uint64_t i = 0; i < n; i++) {
		all[i] = (load_t){ { .vol = v, .blkid = r[i].blkid,
		    .to = r[i].data, .len = v->block_size }, &loads };
		start(&all[i].fetch);
	}
	(n == 1 ? io_leave : io_release)();
	mutex_enter(&loads.lock);
	while (loads.left > 0)
		cv_wait(&loads.ended, &loads.lock);
	mutex_exit(&loads.lock);
	cv_destroy(&loads.ended);
	mutex_destroy(&loads.lock);
}

int
records_load(cask_vol *v, const record_t *r, uint64_t n)
{
	load_t *all = malloc(n * sizeof (*all));
	uint64_t size = v->block_size;
	int e = 0;

	VERIFY3P(all, !=, NULL);
	fetch_all(v, r, n, all);
	for (uint64_t i = 0; e == 0 && i < n; i++) {
		uint64_t off = r[i].blkid * size;
		if (all[i].error != 0 && r[i].data != NULL)
			e = cask_read(v, off, size, r[i].data);
		else if (all[i].error != 0)
			e = check_parents(v, off, size);
	}
	free(all);
	return (e);
}

int
cask_load(cask_vol *v, const uint64_t *words, uint64_t n)
{
	int e = available(v) < TABLE_RESERVE ? ENOSPC : tree_settle(v);

	return (e != 0 ? e : records_load(v, (const record_t *)words, n));
}
