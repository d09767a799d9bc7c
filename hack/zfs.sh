#!/bin/bash
# zfs.sh [amd64|arm64]: compiles ZFS for user space, without debug checks, from the unmodified
# sources in Debian's zfs-dkms, into a libcask-zpool.a under ${CASK_CACHE:-~/.cache/cask},
# cached by content. Prints the folder it is in. What the sources lack (libzpool's
# own three files, and what is not on the path of I/O) is taken from libzpool.a.
set -euo pipefail
. "$(dirname "$0")/lib.sh"

CFLAGS=(-O2 -std=gnu99 -w -fno-strict-aliasing -D_GNU_SOURCE -D_LARGEFILE64_SOURCE -D_REENTRANT -DNDEBUG -DLIB_ZPOOL_BUILD)
AMD64=(-DHAVE_SSE2 -DHAVE_SSSE3 -DHAVE_AVX -DHAVE_AVX2 -DHAVE_AVX512F -DHAVE_AVX512BW)

# members FOLDER prints "source object" for each of libzpool.a's members that is
# compiled, and moves the others' objects, which must be known, to FOLDER.
members() {
  local object name found
  for object in theirs/*.o; do
    name=$(basename "$object" .o)
    found=$(find "$MODULE"/{zfs,zcommon,os/linux/zfs} -name "$name.c")
    if [ -n "$found" ]; then
      echo "$found $1/$name.o"
    elif [[ " kernel taskq util " == *" $name "* ]] ||
      [ -n "$(find "$MODULE"/{icp,lua,unicode,zstd} -name "${name#lt1-}.[cS]" -print -quit)" ]; then
      mv "$object" "$1/"
    else
      die "libzpool.a has $name.o, whose source is unknown in zfs-dkms"
    fi
  done
  echo "$MODULE/avl/avl.c $1/avl.o"
}

# compile reads what members prints.
compile() {
  xargs -P "$(nproc)" -L 1 sh -c 'echo "$1" && exec nice -n 5 '"$CC"' -c '"${CFLAGS[*]}"' -I'"$INCLUDE"' -isystem /usr/include/libspl \
    -idirafter '"$INCLUDE/os/linux/zfs"' -o "$2" "$1"' sh
}

# build OUT
build() {
  local work sources
  work=$(mktemp -d)
  # shellcheck disable=SC2064 # the path is known now
  trap "rm -rf '$work' '$1'" EXIT
  sources=$("$ROOT/hack/pinned.sh" zfs "$ARCH")
  step "compiling ZFS for user space on $ARCH (about 90 CPU seconds, once)"
  MODULE=$(echo "$sources"/usr/src/zfs-*/module)
  CFLAGS+=("-ffile-prefix-map=$sources=")
  INCLUDE=${MODULE%/module}/include
  cd "$work"
  mkdir theirs ours "$1"
  (cd theirs && ar x "${CC%/cc}"/usr/lib/*/libzpool.a)
  members ours >list
  echo 'const int cask_zfs_release = 1;' | "$CC" -c -x c -o ours/release.o -
  compile <list | progress "files of ZFS" "$(wc -l <list)"
  ar rcs "$1/libcask-zpool.a" ours/*.o
}

main() {
  local out
  ARCH=${1:-$(host_arch)}
  CC=$(compiler "$ARCH")
  [ "$ARCH" != amd64 ] || CFLAGS+=("${AMD64[@]}")
  out=$CACHE/zfs/$(content_key "$ROOT/hack/zfs.sh" -- "$(pins zfs "$ARCH")" "${CC#"$CACHE"}" "$("$CC" --version)")
  cached "$out" build >&2
  echo "$out"
}

main "$@"
