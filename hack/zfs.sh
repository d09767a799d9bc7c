#!/bin/bash
# zfs.sh [--assertions] [amd64|arm64]: compiles ZFS for user space from its unmodified, pinned sources,
# once, and prints the directory that has the library. With --assertions it has ZFS's debug checks.
set -euo pipefail
shopt -s inherit_errexit
. "$(dirname "$0")/lib.sh"

CONFIG=$ROOT/pkg/store/dmu/zfs_config.h
CFLAGS=(-std=gnu99 -w -fno-strict-aliasing -D_GNU_SOURCE -D_LARGEFILE64_SOURCE -D_REENTRANT -DLIB_ZPOOL_BUILD -include "$CONFIG"
  -Iinclude -Imodule/icp/include -Ilib/libspl/include -Ilib/libspl/include/os/linux -Iinclude/os/linux/zfs -isystem /usr/include/tirpc)
ZSTD_FLAGS='-fno-tree-vectorize -include module/zstd/include/zstd_compat_wrapper.h'
LIBRARIES=(zpool icp zstd nvpair avl unicode spl)
# Channel programs, other systems, and the helpers of ZFS's commands.
UNUSED='^module/lua/|/zcp[_.]|/freebsd/|^lib/libzpool/util\.c'
declare -A ASSEMBLER=([amd64]=x86_64 [arm64]=aarch64)

# list_sources prints the files that ZFS's own makefiles name, each after its own flags.
list_sources() {
  local name
  for name in "${LIBRARIES[@]}"; do
    sed -nE "s|%D%|lib/lib$name|; s|^\t([^ ]*\.[cS])( .)?\$|\1|p" "lib/lib$name/Makefile.am"
  done | grep -vE "$UNUSED" | awk -v own="/asm-${ASSEMBLER[$ARCH]}/" '!/\/asm-/ || index($0, own)' | sed "s|^module/zstd/.*|$ZSTD_FLAGS &|"
}

# compile DIRECTORY reads what list_sources prints.
compile() {
  # shellcheck disable=SC2016 # for the inner shell
  xargs -P "$(nproc)" -L 1 bash -c 'file=${!#}; echo "$file" && exec nice -n 5 "$@" -c -o "$0/${file//\//-}.o"' "$1" "$CC" "${CFLAGS[@]}"
}

# build OUT
build() {
  local sources objects=$1/objects
  sources=$("$ROOT/hack/pinned.sh" zfs "$ARCH")
  "$ROOT/hack/zfs-internals.sh"
  step "compiling lib$NAME for $ARCH (about 90 CPU seconds, once)"
  mkdir -p "$objects"
  cd "$sources/usr/src/zfs"
  list_sources | compile "$objects" | progress "files of ZFS" "$(list_sources | wc -l)"
  ar rcs "$1/lib$NAME.a" "$objects"/*.o
  rm -r "$objects"
}

if [ "${1:-}" = --assertions ]; then
  NAME=cask-zpool-assertions
  CFLAGS+=(-O1 -DCASK_ZFS_ASSERTIONS)
  shift
else
  NAME=cask-zpool
  CFLAGS+=(-O2)
fi
ARCH=${1:-$(host_arch)}
CC=$(compiler "$ARCH")
out=$CACHE/zfs/$(content_key "$ROOT/hack/zfs.sh" "$CONFIG" -- $NAME "${CC#"$CACHE"}" "$("$CC" --version)")
cached "$out" build >&2
echo "$out"
