#!/bin/bash
# sysroot.sh [ARCH]: prints Cask's sysroot, which it creates once. It has the headers of ZFS, and the C library
# and the other libraries of the replica, in the versions of hack/pins.txt. It also has the compiler command cc.
# Only the C library has shared files, so programs need no other library of the machine.
set -euo pipefail
. "$(dirname "$0")/lib.sh"

# create_sysroot OUT
create_sysroot() {
  local packages zfs
  packages=$("$ROOT/hack/pinned.sh" sysroot "$ARCH")
  zfs=$("$ROOT/hack/pinned.sh" zfs "$ARCH")
  cp -al "$packages" "$1"
  cp -al "$zfs/usr/src/zfs" "$1/usr/include/zfs"
  cp "$zfs"/var/lib/dpkg/status.d/* "$1/var/lib/dpkg/status.d"
  cp "$ROOT/hack/cc.sh" "$1/cc"
}

ARCH=${1:-$(host_arch)}
out=$CACHE/sysroot/$ARCH-$(content_key "$ROOT"/hack/{sysroot,pinned,cc}.sh -- "$(pins sysroot "$ARCH")" "$(pins zfs "$ARCH")")
cached "$out" create_sysroot >&2
echo "$out"
