#!/bin/bash
# sysroot.sh [ARCH]: prints Cask's sysroot, which it creates once. It has the C library, ZFS and the
# other libraries of the replica in the versions of hack/pins.txt, and the compiler command cc.
# Only the C library has shared files, so programs need no other library of the machine.
set -euo pipefail
. "$(dirname "$0")/lib.sh"

# create_sysroot OUT
create_sysroot() {
  local packages
  packages=$("$ROOT/hack/pinned.sh" sysroot "$ARCH")
  cp -al "$packages" "$1"
  cp "$ROOT/hack/cc.sh" "$1/cc"
}

ARCH=${1:-$(host_arch)}
out=$CACHE/sysroot/$ARCH-$(content_key "$ROOT"/hack/{sysroot,pinned,cc}.sh -- "$(pins sysroot "$ARCH")")
cached "$out" create_sysroot >&2
echo "$out"
