#!/bin/bash
# boot.sh DIR: creates DIR/kernel and DIR/initramfs. The guest needs no other root, because QEMU
# cannot migrate the 9p root of hack/vm.
set -euo pipefail
. "$(dirname "$0")/../../../hack/lib.sh"

out=$(realpath "$1")
tree=$out/tree
mkdir -p "$tree"/{bin,dev,modules} "$out/empty"

newest_image() { compgen -G "$CACHE/vm/linux-image-6.12.*-unsigned/boot/vmlinuz-*" | sort -V | tail -1; }

if ! image=$(newest_image); then
  echo true >"$out/empty/job"
  "$ROOT/hack/vm/run" "$out/empty" # downloads the kernel
  image=$(newest_image)
fi
cp "$image" "$out/kernel"
cp "$(command -v busybox)" "$tree/bin/busybox"
(cd "$ROOT" && CGO_ENABLED=0 go build -o "$tree/bin/guest" ./test/conformance/migrate/testdata/guest)
{
  echo '#!/bin/busybox sh'
  echo 'busybox mount -t devtmpfs dev /dev'
  modprobe -d "${image%/boot/*}" -S "${image##*/vmlinuz-}" --show-depends -a virtio_pci virtio_blk |
    awk '/^insmod/ && !seen[$2]++ { print $2 }' | while read -r file; do
    name=$(basename "$file" .xz)
    xz -dcf "$file" >"$tree/modules/$name"
    echo "busybox insmod /modules/$name"
  done
  echo 'exec guest /dev/vda'
} >"$tree/init"
chmod +x "$tree/init"
(cd "$tree" && find . | cpio -o -H newc --quiet) >"$out/initramfs"
