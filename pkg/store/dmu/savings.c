//go:build caskzfs

/* What compression and deduplication save. */
#include "volume.h"
#include <sys/ddt.h>

int
cask_deduplicates(cask_vol *v)
{
	return (v->os->os_dedup_checksum != ZIO_CHECKSUM_OFF);
}

/* It takes no lock: the figures may be of different TXGs. */
void
cask_savings(cask_vol *v, cask_saved *out)
{
	const dnode_phys_t *data = v->dn->dn_phys;

	*out = (cask_saved){ .stored = DN_USED_BYTES(data) };
	for (int i = 0; i < data->dn_nblkptr; i++) {
		blkptr_t bp = data->dn_blkptr[i];
		out->data += BP_GET_FILL(&bp) * v->block_size;
	}
	if (cask_deduplicates(v)) {
		ddt_stat_t table = { 0 };
		ddt_get_dedup_stats(v->spa, &table);
		out->deduplicated = table.dds_ref_dsize -
		    MIN(table.dds_ref_dsize, table.dds_dsize);
		uint64_t size;	/* a TXG that ends makes it unknown */
		while ((size = ddt_get_ddt_dsize(v->spa)) == ~0ULL)
			;
		out->table_full = size > v->spa->spa_dedup_table_quota;
	}
}
