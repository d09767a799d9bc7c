# A node that is a VM, with its own kernel, systemd and disk. QEMU emulates the CPU, so the node
# shows behavior and not speed. Its directory has the file "kernel"; other nodes' have not.
# shellcheck shell=bash

# What emulation makes slow, and no test is about: random addresses, for which QEMU translates each
# program again; the clearing of pages; and units for hardware that the node does not have.
VM_SHORTCUTS="mitigations=off nokaslr norandmaps init_on_alloc=0 audit=0 no_timer_check cryptomgr.notests systemd.show_status=false
  systemd.getty_auto=no systemd.gpt_auto=no systemd.ssh_auto=no $(echo systemd.mask={getty.target,timers.target,e2scrub_reap.service,modprobe@{drm,efi_pstore,configfs}.service})"

is_vm() { [ -e "$(node_dir "$1")/kernel" ]; }

# vm_create I 6.1|newest|zfs installs the node. It gets the images that the lab began with.
vm_create() {
  local dir root version modules tools
  dir=$(node_dir "$1")
  command -v qemu-system-x86_64 >/dev/null || die "no qemu-system-x86_64: run hack/setup.sh --vm"
  root=$("$LAB/vm-root.sh")
  case $2 in
  6.1 | zfs) version=$(basename "$root"/lib/modules/6.1.*) ;;
  newest) version=$(basename -a "$root"/lib/modules/* | sort -V | tail -1) ;;
  *) die "add-vm: the kernel is 6.1, newest or zfs, not '$2'" ;;
  esac
  if [ "$2" = zfs ]; then
    tools=$("$LAB/../vm/zfs-tools")
    modules=$("$LAB/../vm/zfs-modules" newest "$version")
  fi
  step "installing node $1, with Linux $version"
  mkdir -p "$dir"/{log,etc}
  cp "$root/boot/vmlinuz-$version" "$dir/kernel"
  cp "$root/boot/initrd.img-$version" "$dir/initrd"
  cp "$DIR/images/loaded" "$dir/etc/loaded"
  ssh-keygen -q -t ed25519 -N '' -f "$dir/etc/key"
  cp -a "$root" "$dir/root"
  vm_configure "$1" "$dir/root"
  if [ "$2" = zfs ]; then
    vm_install_zfs "$dir/root" "$version" "$modules" "$tools"
    qemu-img create -q -f qcow2 -o cluster_size=4k "$dir/vdb.qcow2" 8G
  fi
  vm_make_disk "$dir"
}

# vm_install_zfs ROOT KERNEL MODULES TOOLS does the work of the packages' own scripts, which would
# run modprobe on this machine. The tools that need Python, such as zarcstat, do not work.
vm_install_zfs() {
  cp -a "$4/." "$1/"
  install -D -m 644 -t "$1/lib/modules/$2/extra" "$3"/*.ko
  chroot "$1" /usr/sbin/depmod "$2"
  chroot "$1" /usr/sbin/ldconfig
  chroot "$1" /usr/sbin/zgenhostid
  SYSTEMD_LOG_LEVEL=err chroot "$1" /usr/bin/systemctl --root=/ enable zfs{,-import,-volumes}.target zfs-{load-module,import-cache,mount,volume-wait}.service
}

# vm_configure I ROOT adds Kubernetes, and what is the node's own.
vm_configure() {
  local i=$1 root=$2 j
  cp -r "$LAB/vm/." "$root/"
  cp -L "$DIR"/bin/{kubelet,kube-proxy} "$root/usr/local/bin/"
  cp -a "$DIR/images/store" "$root/var/lib/containerd"
  (umask 077 && cd "$DIR/pki" && make_client "node$i" "/O=system:nodes/CN=system:node:node$i")
  cp "$DIR/pki/node$i.kubeconfig" "$root/etc/kubernetes/kubelet.kubeconfig"
  cp "$DIR"/pki/{ca.crt,proxy.kubeconfig} "$root/etc/kubernetes/"
  install -D "$(node_dir "$i")/etc/key.pub" "$root/root/.ssh/authorized_keys"
  echo "node$i $(cat "$root/etc/ssh/ssh_host_ed25519_key.pub")" >"$(node_dir "$i")/etc/known_hosts"
  install -D <(sed "s/@I@/$i/" "$LAB/config/10-lab.conflist") "$root/etc/cni/net.d/10-lab.conflist"
  sed -i "s/@I@/$i/g" "$root"/etc/systemd/{system/kubelet.service,network/lab.network}
  for j in $(seq "$NODES_MAX"); do
    [ "$j" = "$i" ] || printf '\n[Route]\nDestination=10.244.%d.0/24\nGateway=10.89.0.1%d\n' "$j" "$j"
  done >>"$root/etc/systemd/network/lab.network"
  echo "node$i" >"$root/etc/hostname"
  : >"$root/etc/resolv.conf"
  tr -d - </proc/sys/kernel/random/uuid >"$root/etc/machine-id"
}

# vm_make_disk NODE-DIRECTORY: QEMU keeps the allocations of a qcow2 file in memory until the guest
# flushes. So a power cut also loses writes to new blocks that had reached the disk, as in a write cache.
vm_make_disk() {
  mke2fs -q -t ext4 -E lazy_itable_init=0 -d "$1/root" "$1/installed.raw" 20G >/dev/null
  rm -r "${1:?}/root"
  qemu-img create -q -f qcow2 -F raw -b "$1/installed.raw" -o cluster_size=4k "$1/disk.qcow2"
}

# vm_up I boots the node. The console goes to log/console.log. One CPU, without the features
# that are slow to emulate, does the most work for its host's time. The network card keeps its
# name: if networkd finds it during a rename, it never configures it.
vm_up() {
  local dir disks
  dir=$(node_dir "$1")
  disks=(-drive "file=$dir/disk.qcow2,if=virtio,cache=unsafe")
  [ ! -e "$dir/vdb.qcow2" ] || disks+=(-drive "file=$dir/vdb.qcow2,if=virtio,cache=unsafe")
  vm_network_up "$1"
  setsid nsenter --net="/run/netns/$NAME" qemu-system-x86_64 -M q35 -accel tcg,tb-size=1024 -cpu max,-erms,-la57,-pku,-smap -smp 1 -m 4096 \
    -nodefaults -no-user-config -display none -no-reboot -serial stdio -kernel "$dir/kernel" -initrd "$dir/initrd" \
    -append "root=/dev/vda rw console=ttyS0 loglevel=5 panic=-1 net.ifnames=0 $(xargs <<<"$VM_SHORTCUTS")" \
    "${disks[@]}" -device virtio-rng-pci \
    -netdev "tap,id=lab,ifname=node$1,script=no,downscript=no" -device "virtio-net-pci,netdev=lab,romfile=,mac=52:54:00:00:00:1$1" \
    >>"$dir/log/console.log" 2>&1 </dev/null 9>&- &
  remember "$dir/pid" $!
}

# vm_kill I is a power cut: the page cache is lost.
vm_kill() {
  end "$(node_dir "$1")/pid" && node_network_down "$1"
}

# vm_exec I COMMAND... needs the node's network.
vm_exec() {
  local etc
  etc=$(node_dir "$1")/etc
  nsenter --net="/run/netns/$NAME" ssh -F none -i "$etc/key" -o BatchMode=yes -o ConnectTimeout=30 -o ServerAliveInterval=15 \
    -o KexAlgorithms=curve25519-sha256 -o "HostKeyAlias=node$1" -o "UserKnownHostsFile=$etc/known_hosts" "root@10.89.0.1$1" "$(printf '%q ' "${@:2}")"
}
