#!/bin/bash
# cc.sh: runs gcc with the headers and libraries of a sysroot. hack/sysroot.sh copies it there as cc.
set -eu

root=${0%/*}
libraries=("$root"/usr/lib/*-linux-gnu)
triple=${libraries[0]##*/}
gcc=gcc
[ "${triple%%-*}" = "$HOSTTYPE" ] || gcc=$triple-gcc

# pkg/store/dmu names ZFS's headers by their installed paths, to which gcc does not apply --sysroot.
# Only Debian's gcc searches the directories of the triple by itself.
exec "$gcc" --sysroot="$root" -ffile-prefix-map="$root"= -idirafter "$root/usr/include/$triple" \
  -B "$root/usr/lib/$triple" -L "$root/usr/lib/$triple" -L "$root/lib/$triple" "${@/#\/usr\/include\//"$root"/usr/include/}"
