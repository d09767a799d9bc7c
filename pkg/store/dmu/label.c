//go:build caskzfs

/* ZFS's labels, read before the pool is imported. */
#include "volume.h"

#define	LABEL_SIZE	(256ULL << 10)
#define	LABEL_NVLIST	(16ULL << 10)		/* offset in the label */
#define	LABEL_PHYS	(112ULL << 10)		/* size of the nvlist */

/*
 * What a file has beyond the size of the pool's vdev (asize): labels and boot
 * block.
 */
#define	LABEL_ROOM	((4ULL << 20) + 2 * LABEL_SIZE)

/* The first of the four labels that can be read. */
static int
scan_labels(const char *path, uint64_t size, char *buf, nvlist_t **label)
{
	uint64_t end = align_down(size, LABEL_SIZE);
	uint64_t at[] = { 0, LABEL_SIZE, end - 2 * LABEL_SIZE,
	    end - LABEL_SIZE };
	int none = ENOENT;	/* why there is no label */

	if (size < 4 * LABEL_SIZE)
		return (ENOENT);
	for (int i = 0; i < 4; i++) {
		int e = file_read(path, buf, LABEL_PHYS, at[i] + LABEL_NVLIST);
		if (e != 0)
			none = e;
		if (e != 0 || all_zero(buf, LABEL_PHYS))
			continue;
		if (none == ENOENT)
			none = EILSEQ;
		if (nvlist_unpack(buf, LABEL_PHYS, label, 0) != 0)
			continue;
		if (nvlist_exists(*label, ZPOOL_CONFIG_VDEV_TREE) &&
		    nvlist_exists(*label, ZPOOL_CONFIG_POOL_GUID))
			return (0);
		nvlist_free(*label);
	}
	return (none);
}

int
label_read(const char *path, nvlist_t **label)
{
	uint64_t size;
	char *buf = malloc(LABEL_PHYS);
	int e = buf == NULL ? ENOMEM : file_size(path, &size);

	if (e == 0)
		e = scan_labels(path, size, buf, label);
	free(buf);
	return (e);
}

static void
copy_string(nvlist_t *nv, const char *key, char *out, size_t len)
{
	const char *s;

	if (nvlist_lookup_string(nv, key, &s) != 0)
		s = "";
	(void) snprintf(out, len, "%s", s);
}

int
cask_label(const char *path, char *name, char *comment, size_t len,
    uint64_t *min_bytes)
{
	nvlist_t *label, *tree;
	uint64_t asize = 0;
	int e = label_read(path, &label);

	if (e != 0)
		return (e);
	copy_string(label, ZPOOL_CONFIG_POOL_NAME, name, len);
	copy_string(label, ZPOOL_CONFIG_COMMENT, comment, len);
	if (nvlist_lookup_nvlist(label, ZPOOL_CONFIG_VDEV_TREE, &tree) == 0)
		(void) nvlist_lookup_uint64(tree, ZPOOL_CONFIG_ASIZE, &asize);
	*min_bytes = asize + LABEL_ROOM;
	nvlist_free(label);
	return (0);
}
