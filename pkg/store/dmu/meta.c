//go:build caskzfs

/* The replica's record, in object 4. */
#include "volume.h"

int
cask_set_meta(cask_vol *v, const void *buf, uint64_t len)
{
	meta_t header = { META_MAGIC, FORMAT_VERSION, len };
	char block[META_BYTES] = { 0 };

	if (len > META_BYTES - META_HEADER)
		return (EINVAL);
	memcpy(block, &header, sizeof (header));
	memcpy(block + META_HEADER, buf, len);
	dmu_tx_t *tx = dmu_tx_create(v->os);
	dmu_tx_hold_write(tx, META_OBJ, 0, META_BYTES);
	int e = tx_assign(v, tx, 1);
	if (e != 0)
		return (e);
	uint64_t txg = dmu_tx_get_txg(tx);
	dmu_write(v->os, META_OBJ, 0, META_BYTES, block, tx,
	    DMU_READ_NO_PREFETCH);
	dmu_tx_commit(tx);
	return (wait_stable(v, txg));
}

static int
get_meta(objset_t *os, void *buf, uint64_t max, uint64_t *len)
{
	meta_t header;
	int e = dmu_read(os, META_OBJ, 0, sizeof (header), &header, 0);

	if (e != 0)
		return (e);
	if (header.magic == 0)
		return (ENOENT);
	if (header.magic != META_MAGIC || header.version != FORMAT_VERSION ||
	    header.len > max)
		return (CASK_FORMAT);
	*len = header.len;
	return (dmu_read(os, META_OBJ, META_HEADER, header.len, buf, 0));
}

int
cask_get_meta(cask_vol *v, void *buf, uint64_t max, uint64_t *len)
{
	return (get_meta(v->os, buf, max, len));
}

int
cask_snap_meta(cask_snap *s, void *buf, uint64_t max, uint64_t *len)
{
	return (get_meta(s->os, buf, max, len));
}
