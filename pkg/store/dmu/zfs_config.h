/*
 * In place of what ZFS's configure would find. hack/zfs.sh compiles ZFS with
 * it, and the engine includes it first: ZFS's structures depend on it.
 */
#ifndef CASK_DMU_ZFS_CONFIG_H
#define	CASK_DMU_ZFS_CONFIG_H

#ifdef CASK_ZFS_ASSERTIONS
#define	DEBUG
#define	ZFS_DEBUG
#else
#define	NDEBUG
#endif

#define	HAVE_GETTID			1
#define	HAVE_IMPLICIT_FALLTHROUGH	1
#define	HAVE_MAKEDEV_IN_SYSMACROS	1
#define	SYSCONFDIR			"/etc"
#define	TEXT_DOMAIN			"zfs"

/* What the assembler knows. ZFS asks the processor before it uses any of it. */
#ifdef __x86_64__
#define	HAVE_SSE2	1
#define	HAVE_SSSE3	1
#define	HAVE_SSE4_1	1
#define	HAVE_AVX	1
#define	HAVE_AVX2	1
#define	HAVE_AVX512F	1
#define	HAVE_AVX512BW	1
#endif

#endif
