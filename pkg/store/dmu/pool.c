//go:build caskzfs

/* The pool on its one extent. */
#include "volume.h"
#include <zfeature_common.h>
#include <sys/stat.h>
#include <sys/vdev_impl.h>

static nvlist_t *
root_of(nvlist_t *leaf, uint64_t guid)
{
	nvlist_t *root = fnvlist_alloc();

	fnvlist_add_string(root, ZPOOL_CONFIG_TYPE, VDEV_TYPE_ROOT);
	if (guid != 0) {
		fnvlist_add_uint64(root, ZPOOL_CONFIG_ID, 0);
		fnvlist_add_uint64(root, ZPOOL_CONFIG_GUID, guid);
	}
	fnvlist_add_nvlist_array(root, ZPOOL_CONFIG_CHILDREN,
	    (const nvlist_t *const *)&leaf, 1);
	return (root);
}

/* Frozen: a pool has the features of ZFS 2.1, so that it opens there. */
#define	FEATURES	(SPA_FEATURE_DRAID + 1)

_Static_assert(FEATURES == 34, "ZFS adds features at the end");

static nvlist_t *
pool_props(void)
{
	nvlist_t *props = fnvlist_alloc();

	for (int i = 0; i < FEATURES; i++) {
		char name[128];
		(void) snprintf(name, sizeof (name), "feature@%s",
		    spa_feature_table[i].fi_uname);
		fnvlist_add_uint64(props, name, 0);
	}
	fnvlist_add_string(props, "cachefile", "none");
	fnvlist_add_uint64(props, "autotrim", SPA_AUTOTRIM_ON);
	fnvlist_add_uint64(props, "failmode", ZIO_FAILURE_MODE_CONTINUE);
	fnvlist_add_uint64(props, "autoexpand", 1);
	return (props);
}

/*
 * The log has a metaslab of its own: 64 MiB of a small extent, at most a
 * thirty-second of a larger one.
 */
static void
size_metaslabs(const char *path)
{
	struct stat64 st;

	if (stat64(path, &st) == 0) {
		set_tunable("zfs_vdev_min_ms_count",
		    MAX(16, MIN(64, st.st_size >> 25)));
	}
}

static int
create_pool(const char *pool, const char *path)
{
	nvlist_t *leaf = fnvlist_alloc();

	fnvlist_add_string(leaf, ZPOOL_CONFIG_TYPE, VDEV_TYPE_FILE);
	fnvlist_add_string(leaf, ZPOOL_CONFIG_PATH, path);
	fnvlist_add_uint64(leaf, ZPOOL_CONFIG_ASHIFT, 12);
	fnvlist_add_uint64(leaf, ZPOOL_CONFIG_IS_LOG, 0);
	size_metaslabs(path);
	nvlist_t *root = root_of(leaf, 0);
	nvlist_t *props = pool_props();
	int e = spa_create(pool, root, props, NULL, NULL);
	nvlist_free(props);
	nvlist_free(root);
	nvlist_free(leaf);
	return (e);
}

static void
create_objects(objset_t *os, void *arg, cred_t *cr, dmu_tx_t *tx)
{
	cask_shape *g = arg;
	mark_t m = { 0 };

	(void) cr;
	VERIFY0(dmu_object_claim(os, DATA_OBJ, DMU_OT_ZVOL, g->block_size,
	    DMU_OT_NONE, 0, tx));
	VERIFY0(dmu_object_set_blocksize(os, DATA_OBJ, g->block_size,
	    INDIRECT_SHIFT, tx));
	VERIFY0(zap_create_claim(os, ZAP_OBJ, DMU_OT_ZVOL_PROP, DMU_OT_NONE, 0,
	    tx));
	VERIFY0(zap_update(os, ZAP_OBJ, "size", 8, 1, &g->size, tx));
	VERIFY0(dmu_object_claim(os, MARK_OBJ, DMU_OT_UINT64_OTHER, MARK_BYTES,
	    DMU_OT_NONE, 0, tx));
	VERIFY0(dmu_object_claim(os, META_OBJ, DMU_OT_PLAIN_OTHER, META_BYTES,
	    DMU_OT_NONE, 0, tx));
	VERIFY0(dmu_object_claim(os, REGION_OBJ, DMU_OT_UINT64_OTHER,
	    REGION_BLOCK, DMU_OT_NONE, 0, tx));
	mark_init(&m, g->size, g->block_size);
	dmu_write(os, MARK_OBJ, 0, sizeof (m), &m, tx, DMU_READ_NO_PREFETCH);
}

static int
set_int(const char *dataset, const char *prop, uint64_t value)
{
	return (dsl_prop_set_int(dataset, prop, ZPROP_SRC_LOCAL, value));
}

static int
create_datasets(const char *pool, cask_shape *g)
{
	static const uint64_t how[] = { ZIO_COMPRESS_OFF, ZIO_COMPRESS_LZ4,
		ZIO_COMPRESS_ZSTD };
	char vol[ZFS_MAX_DATASET_NAME_LEN];
	int e;

	(void) snprintf(vol, sizeof (vol), "%s/vol", pool);
	/* stock ZFS must not mount the root dataset: it has no file system */
	if ((e = set_int(pool, "canmount", ZFS_CANMOUNT_OFF)) != 0 ||
	    (e = dsl_prop_set_string(pool, "mountpoint", ZPROP_SRC_LOCAL,
	    "none")) != 0 ||
	    (e = set_int(pool, "redundant_metadata",
	    ZFS_REDUNDANT_METADATA_MOST)) != 0 ||
	    (e = set_int(pool, "compression", how[g->compress])) != 0)
		return (e);
	/* without verify, a repair would point to the damaged block again */
	if (g->deduplicate && (e = set_int(pool, "dedup",
	    ZIO_CHECKSUM_SHA256 | ZIO_CHECKSUM_VERIFY)) != 0)
		return (e);
	return (dmu_objset_create(vol, DMU_OST_ZVOL, 0, NULL, create_objects,
	    g));
}

static int
set_comment(const char *pool, const char *comment)
{
	spa_t *spa;
	int e = spa_open(pool, &spa, FTAG);

	if (e != 0)
		return (e);
	nvlist_t *props = fnvlist_alloc();
	fnvlist_add_string(props, "comment", comment);
	e = spa_prop_set(spa, props);
	nvlist_free(props);
	if (e == 0)
		txg_wait_synced(spa_get_dsl(spa), 0);
	spa_close(spa, FTAG);
	return (e);
}

/* The comment comes last: without it, an extent has no finished volume. */
int
cask_create(const char *pool, const char *path, const char *comment,
    cask_shape shape)
{
	file_forget_errors(path);
	int e = create_pool(pool, path);

	if (e != 0)
		return (e);
	e = create_datasets(pool, &shape);
	if (e == 0)
		e = set_comment(pool, comment);
	if (e == 0)
		e = file_flush_error(path);
	if (e != 0)
		(void) cask_export(pool);
	return (e);
}

/* The label's configuration in the form that an import needs. */
static nvlist_t *
import_config(nvlist_t *label, const char *path)
{
	const char *keys[] = { ZPOOL_CONFIG_VERSION, ZPOOL_CONFIG_POOL_TXG,
	    ZPOOL_CONFIG_POOL_GUID, ZPOOL_CONFIG_POOL_STATE };
	nvlist_t *config = fnvlist_alloc();
	nvlist_t *leaf = fnvlist_lookup_nvlist(label, ZPOOL_CONFIG_VDEV_TREE);
	nvlist_t *features;
	uint64_t value;

	for (int i = 0; i < sizeof (keys) / sizeof (keys[0]); i++) {
		if (nvlist_lookup_uint64(label, keys[i], &value) == 0)
			fnvlist_add_uint64(config, keys[i], value);
	}
	const char *comment;
	if (nvlist_lookup_string(label, ZPOOL_CONFIG_COMMENT, &comment) == 0)
		fnvlist_add_string(config, ZPOOL_CONFIG_COMMENT, comment);
	fnvlist_add_string(config, ZPOOL_CONFIG_POOL_NAME,
	    fnvlist_lookup_string(label, ZPOOL_CONFIG_POOL_NAME));
	if (nvlist_lookup_nvlist(label, ZPOOL_CONFIG_FEATURES_FOR_READ,
	    &features) == 0)
		fnvlist_add_nvlist(config, ZPOOL_CONFIG_FEATURES_FOR_READ,
		    features);
	fnvlist_add_string(leaf, ZPOOL_CONFIG_PATH, path);
	nvlist_t *root = root_of(leaf,
	    fnvlist_lookup_uint64(label, ZPOOL_CONFIG_POOL_GUID));
	fnvlist_add_nvlist(config, ZPOOL_CONFIG_VDEV_TREE, root);
	nvlist_free(root);
	return (config);
}

int
pool_import(const char *pool, const char *path, _Bool read_only)
{
	nvlist_t *label;
	int e = label_read(path, &label);

	if (e != 0)
		return (e);
	file_forget_errors(path);
	nvlist_t *config = import_config(label, path);
	nvlist_t *props = fnvlist_alloc();
	fnvlist_add_string(props, "cachefile", "none");
	if (read_only)
		fnvlist_add_uint64(props, "readonly", 1);
	e = spa_import((char *)pool, config, props, ZFS_IMPORT_NORMAL);
	nvlist_free(props);
	nvlist_free(config);
	nvlist_free(label);
	return (e);
}

int
cask_import(const char *pool, const char *path)
{
	return (pool_import(pool, path, 0));
}

/*
 * ZFS looks at the size of the extent again, and uses the space at once.
 * Otherwise a thread of spa_sync would do that later.
 */
int
cask_expand(cask_vol *v)
{
	vdev_state_t state;

	if (spa_suspended(v->spa))
		return (CASK_SUSPENDED);
	int e = vdev_online(v->spa, v->spa->spa_root_vdev->vdev_child[0]->
	    vdev_guid, ZFS_ONLINE_EXPAND, &state);
	if (e != 0)
		return (e);
	if (state != VDEV_STATE_HEALTHY)
		return (EIO);
	spa_namespace_enter(FTAG);
	spa_config_update(v->spa, SPA_CONFIG_UPDATE_POOL);
	spa_namespace_exit(FTAG);
	return (wait_stable(v, 0));
}

uint64_t
cask_metaslab_size(cask_vol *v)
{
	spa_config_enter(v->spa, SCL_VDEV, FTAG, RW_READER);
	uint64_t shift = v->spa->spa_root_vdev->vdev_child[0]->vdev_ms_shift;
	spa_config_exit(v->spa, SCL_VDEV, FTAG);
	return (1ULL << shift);
}

int
cask_export(const char *pool)
{
	spa_t *spa;

	if (spa_open(pool, &spa, FTAG) == 0) {
		unreadable_forget(spa);
		spa_close(spa, FTAG);
	}
	return (spa_export(pool, NULL, B_FALSE, B_FALSE));
}
