#!/bin/bash
# share-root.sh nfs|smb|judges [ARCH]: prints a directory with the programs of a share, unpacked from
# Debian 13 and cached. The images and the tests of shares use the same directories.
#   nfs      NFS-Ganesha. Before 9.11 it fails listings of Linux 6.19 and newer, so it is the backport.
#   smb      Samba's server
#   judges   smbclient, smbtorture and nfstest
set -euo pipefail
. "$(dirname "$0")/lib.sh"

# What only maintainer scripts and services need.
UNUSED=(dpkg- debconf- perl- perl-base- passwd- procps- ucf- adduser- init-system-helpers- base-files- rpcbind- nfs-common- dbus-system-bus-
  default-dbus-system-bus-)

case ${1:-} in
nfs) PACKAGES=({nfs-ganesha,nfs-ganesha-vfs,libntirpc7.2}/trixie-backports netbase) ;;
smb) PACKAGES=(samba samba-common-) ;;
judges) PACKAGES=(smbclient samba-testsuite nfstest samba-common- winbind- python3-samba- coreutils dash bash grep mount util-linux) ;;
*) die "usage: share-root.sh nfs|smb|judges [ARCH]" ;;
esac

# unpack_root ARCH OUT keeps the licenses of the documentation. Samba needs some character sets.
unpack_root() {
  step "unpacking ${PACKAGES[0]%/*} for $1"
  DEBIAN=13 "$ROOT/hack/debian.sh" "$1" "$2" "${PACKAGES[@]}" "${UNUSED[@]}"
  rm -rf "$2"/usr/share/{bash-completion,info,locale,man}
  find "$2/usr/share/doc" ! -type d ! -name copyright -delete
  find "$2"/usr/lib/*/gconv -name '*.so' ! -name 'UTF-16.so' ! -name 'IBM850.so' -delete
  mkdir -p "$2"/{dev,etc,proc,run,share,sys,tmp}
  ln -s ../proc/self/mounts "$2/etc/mtab"
  ln -s ../run "$2/var/run"
  ln -s ../run/passwd "$2/etc/passwd" # the root is read-only, and Samba needs a user for each account
  ln -s ../run/group "$2/etc/group"
}

ARCH=${2:-$(host_arch)}
OUT=$CACHE/share-root/$1-$ARCH-$(content_key "$0" "$ROOT/hack/debian.sh")
cached "$OUT" unpack_root "$ARCH" >&2
echo "$OUT"
