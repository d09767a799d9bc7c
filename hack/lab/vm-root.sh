#!/bin/bash
# vm-root.sh: installs the system of a VM node into a directory of the cache, and prints it.
# It is Debian 13 with two kernels, that of Debian 12 and the newest backport, and with the
# containerd that hack/lab/containerd pins.
set -euo pipefail
. "$(dirname "$0")/../lib.sh"

PACKAGES=(systemd-sysv dbus udev kmod lvm2 multipath-tools nvme-cli e2fsprogs openssh-server procps
  iproute2 nftables iptables conntrack containernetworking-plugins runc
  initramfs-tools zstd linux-image-amd64/trixie-backports)

# Only the drivers of the root disk go into the initramfs, which the VM unpacks slowly.
# shellcheck disable=SC2016 # mmdebstrap sets $1
SMALL_INITRAMFS='cd "$1" && mkdir -p etc/initramfs-tools/conf.d usr/share/initramfs-tools/modules.d &&
  echo MODULES=list >etc/initramfs-tools/conf.d/lab &&
  printf "%s\n" virtio_pci virtio_blk ext4 crc32c_generic >usr/share/initramfs-tools/modules.d/lab'

install_debian() {
  local mirror old_kernel
  mirror=$(apt-get indextargets --format "\$(REPO_URI)" 'Label: Debian' | sed -n 1p)
  old_kernel=$(apt-cache search --names-only '^linux-image-6\.1\.0-[0-9]+-amd64$' | cut -d' ' -f1 | sort -V | tail -1)
  step "installing the system of a VM node"
  low_descriptors mmdebstrap --variant=apt --format=directory --include="${PACKAGES[*]} $old_kernel" \
    --dpkgopt='path-exclude=/usr/share/'{man,doc,locale}'/*' --setup-hook="$SMALL_INITRAMFS" \
    trixie "$1" "deb $mirror "{trixie,trixie-backports}" main" "$(debian_source)" >"$CACHE/vm-root.log" 2>&1 ||
    die "mmdebstrap failed; read $CACHE/vm-root.log"
}

build_containerd() {
  step "building containerd"
  CGO_ENABLED=0 GOFLAGS='' GOGC=$COMPILER_GOGC go build -C "$ROOT/hack/lab/containerd" -trimpath -buildvcs=false -ldflags '-s -w' -o "$1/" tool
}

make_root() {
  install_debian "$1"
  build_containerd "$1/usr/local/bin"
}

out=$CACHE/vm/root-$(content_key "$0" "$ROOT/hack/lab/containerd")
cached "$out" make_root >&2
echo "$out"
