//go:build caskzfs

/* The description of the volume, in object 7. */
#include "volume.h"

static int
write_description(cask_vol *v, const char *blocks, uint64_t bytes)
{
	dmu_tx_t *tx = dmu_tx_create(v->os);
	int missing = dmu_object_info(v->os, DESCRIPTION_OBJ, NULL) == ENOENT;

	dmu_tx_hold_write(tx, missing ? DMU_NEW_OBJECT : DESCRIPTION_OBJ, 0,
	    bytes);
	int e = tx_assign(v, tx, 1);
	if (e != 0)
		return (e);
	if (missing) {
		e = dmu_object_claim(v->os, DESCRIPTION_OBJ,
		    DMU_OT_PLAIN_OTHER, DESCRIPTION_BLOCK, DMU_OT_NONE, 0, tx);
	}
	if (e == 0) {
		dmu_write(v->os, DESCRIPTION_OBJ, 0, bytes, blocks, tx,
		    DMU_READ_NO_PREFETCH);
	}
	dmu_tx_commit(tx);
	return (e);
}

/* Whole blocks are written, so a damaged description is not read first. */
int
cask_set_description(cask_vol *v, const void *buf, uint64_t len)
{
	meta_t header = { DESCRIPTION_MAGIC, FORMAT_VERSION, len };
	uint64_t bytes = P2ROUNDUP(META_HEADER + len, DESCRIPTION_BLOCK);
	char *blocks = calloc(1, bytes);

	if (blocks == NULL)
		return (ENOMEM);
	memcpy(blocks, &header, sizeof (header));
	memcpy(blocks + META_HEADER, buf, len);
	int e = write_description(v, blocks, bytes);
	free(blocks);
	return (e);
}

int
cask_get_description(cask_vol *v, void *buf, uint64_t max, uint64_t *len)
{
	meta_t header;
	int e = dmu_read(v->os, DESCRIPTION_OBJ, 0, sizeof (header), &header,
	    0);

	if (e != 0)
		return (e);
	if (header.magic != DESCRIPTION_MAGIC ||
	    header.version != FORMAT_VERSION || header.len > max)
		return (CASK_FORMAT);
	*len = header.len;
	return (dmu_read(v->os, DESCRIPTION_OBJ, META_HEADER, header.len, buf,
	    0));
}
