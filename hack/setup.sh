#!/bin/bash
# setup.sh [OPTION...]: installs what building and testing Cask needs (as root), and lists it first.
# Idempotent, and done in a moment when nothing is missing. It never removes a package.
#   --local     only what a volume on local processes needs; works without apt
#   --vm        with what the VM and the test tools in it need, too
#   --release   with what a release for ARCHS (amd64 arm64) needs, too
#   --list      install nothing: list what would be installed, and where
#   --announce  like --list, but silent when nothing is missing
#   --check     install nothing: fail if a package is missing
set -euo pipefail
. "$(dirname "$0")/lib.sh"

GO_MINIMUM=1.26
SBIN=/usr/sbin:/sbin # Debian gives only root these directories
SUDO="sudo -E env PATH=\"\$PATH:$SBIN\" make …"

# What make demo-local runs, with Debian's package of each program. Go uses a gcc that it finds
# in other projects too, and fails there without the C library's headers.
declare -A LOCAL=([gcc]='gcc libc6-dev' [mkfs.ext4]=e2fsprogs [mount]=mount [umount]=mount)

# Package lists by purpose. zfsutils-linux is in Debian's contrib.
BUILD=(gcc libc6-dev make git curl xz-utils) # the last two for the tests of hack/pinned.sh
# The lab unpacks containerd and runc for itself: installed, they would replace those of Docker CE.
CLUSTER=(libseccomp2 containernetworking-plugins nftables iptables conntrack iproute2 util-linux procps openssl)
IMAGES=(buildah mmdebstrap)
[ "$(os_release VERSION_CODENAME)" = bookworm ] || IMAGES+=(netavark) # a newer buildah does not start without it
# zdb -o opens libzpool.so, a link that only libzfslinux-dev has.
JUDGES=(zfsutils-linux libzfslinux-dev e2fsprogs xfsprogs fio fuse3 jq spin qemu-system-common fdisk)
# Initiators and a decoder that judge the iSCSI target.
ISCSI=(libiscsi-bin qemu-utils qemu-block-extra tshark)
# age and zstd read backups without Cask, rclone rescues locked ones, and make bench-backup compares with restic.
BACKUPS=(age zstd python3 rclone restic)
PACKAGES=("${BUILD[@]}" "${CLUSTER[@]}" "${IMAGES[@]}" "${JUDGES[@]}" "${ISCSI[@]}" "${BACKUPS[@]}")
# A kernel with modules runs in qemu; busybox, kmod and cpio make its initramfs.
VM=(qemu-system-x86 openssh-client busybox-static kmod cpio xz-utils dmsetup nvme-cli sg3-utils jq tshark tgt libiscsi-bin)
declare -A CROSS_COMPILER=([amd64]=gcc-x86-64-linux-gnu [arm64]=gcc-aarch64-linux-gnu)

# Directories of the cache that later steps of make demo and make test fill.
LATER='runtime containerd and runc, for the lab cluster
kube Kubernetes and etcd, from conda-forge or compiled
sidecars the CSI sidecars, compiled
share-root NFS-Ganesha, Samba and their test clients, unpacked from Debian 13
versitygw an S3 server for the demo and for tests, compiled
images container images of Cask and PostgreSQL'

add_cross_compilers() {
  local arch
  for arch in ${ARCHS:-amd64 arm64}; do
    [ -n "${CROSS_COMPILER[$arch]:-}" ] || die "ARCHS has $arch; the architectures are amd64 and arm64"
    [ "$arch" = "$(host_arch)" ] || PACKAGES+=("${CROSS_COMPILER[$arch]}")
  done
}

missing_packages() {
  local program
  if [ "$SCOPE" = local ]; then
    for program in $(PATH=$PATH:$SBIN missing_programs "${!LOCAL[@]}"); do echo "${LOCAL[$program]}"; done | xargs -rn 1 | sort -u
    return
  fi
  comm -23 <(printf '%s\n' "${PACKAGES[@]}" | sort -u) \
    <(dpkg-query -W -f '${Package} ${db:Status-Status}\n' "${PACKAGES[@]}" 2>/dev/null | sed -n 's/ installed$//p' | sort -u)
}

# missing_downloads prints a line for each directory that the cache lacks.
missing_downloads() {
  local name what
  missing_set sysroot "the C library and other libraries of Debian 12, to build the replica"
  missing_set zfs "the sources of ZFS"
  [ -d "$CACHE/zfs" ] || printf '%-18s %s\n' zfs "ZFS, compiled for user space"
  [ "$SCOPE" != local ] || return 0
  missing_set prometheus "Prometheus, for tests"
  missing_set zdb "the zdb of ZFS 2.1, for tests"
  missing_set libiscsi "the iSCSI test suite, in the version whose results are known"
  missing_set cryptsetup "cryptsetup, which opens encrypted extents in tests"
  while read -r name what; do
    [ -d "$CACHE/$name" ] || printf '%-18s %s\n' "$name" "$what"
  done <<<"$LATER"
}

# missing_set SET DESCRIPTION
missing_set() { [ -d "$(pinned_dir "$1" "$(host_arch)")" ] || printf '%-18s %s\n' "pinned/$1" "$2"; }

needs_contrib() { [[ " ${MISSING[*]} " == *zfs* && $(LC_ALL=C apt-cache policy zfsutils-linux 2>/dev/null) != *"Candidate: "[0-9]* ]]; }

indent() { fold -s -w 110 | sed 's/^/          /; s/ *$//'; }

list_packages() {
  local more
  note "On this system, with apt-get. No package is removed:"
  echo "${MISSING[*]}" | indent
  # apt cannot tell before its first update, or without contrib.
  if more=$(apt-get install --simulate --no-install-recommends "${MISSING[@]}" 2>/dev/null); then
    more=$(awk '$1 == "Inst" { print $2 }' <<<"$more" | sort | comm -23 - <(printf '%s\n' "${MISSING[@]}") | xargs)
    [ -z "$more" ] || echo "and what they depend on: $more" | indent
  else
    echo "and what they depend on" | indent
  fi
  ! needs_contrib || note "In /etc/apt: the component contrib is added to Debian's sources, for ZFS's tools."
}

list_all() {
  step "what Cask installs on this machine"
  if [ ${#MISSING[@]} -gt 0 ]; then list_packages; else note "On this system: nothing."; fi
  if [ -n "$DOWNLOADS" ]; then
    note "In $CACHE:"
    indent <<<"$DOWNLOADS"
  fi
  [ "$SCOPE" = local ] || note "When a step first needs them: Helm, linters and test programs, in $CACHE."
  note "Go keeps modules in $(go env GOMODCACHE), and compiled code in $(go env GOCACHE)."
}

# announce lists what is missing, unless a calling script has done so.
announce() { [ -n "${CASK_ANNOUNCED:-}" ] || [ -z "${MISSING[*]}$DOWNLOADS" ] || list_all; }

# enable_contrib adds contrib to the sources whose archive is Debian's, in both notations of apt.
# apt knows the origin of a source only after an update.
enable_contrib() {
  local entry
  apt-get indextargets --format "\$(SOURCESENTRY)" 'Origin: Debian' 'Identifier: Packages' 'Component: main' | sort -u |
    while read -r entry; do
      case ${entry%:*} in
      *.sources) sed -i '/^Components:/{/contrib/!s/$/ contrib/}' "${entry%:*}" ;;
      *) sed -i "${entry##*:}"'{/\scontrib\b/!s/\smain\b/& contrib/}' "${entry%:*}" ;;
      esac
    done
}

# update_packages LOG
update_packages() { apt-get update -q >"$1" 2>&1 || die "apt-get update failed; read $1"; }

install_packages() {
  local log=${TMPDIR:-/tmp}/cask-setup.log conflicts
  require_root "installing packages"
  export DEBIAN_FRONTEND=noninteractive
  step "installing: $*"
  update_packages "$log"
  if needs_contrib; then
    enable_contrib
    update_packages "$log"
    ! needs_contrib || die "apt has no zfsutils-linux: add Debian's component contrib to its sources, or read $log"
  fi
  apt-get install -y -q --no-install-recommends --no-remove "$@" >>"$log" 2>&1 && return
  conflicts=$(apt-get install --simulate --no-install-recommends "$@" 2>/dev/null | awk '$1 == "Remv" { print $2 }' | xargs) || true
  [ -z "$conflicts" ] || die "nothing was installed, because that would remove: $conflicts. Remove that yourself, or use another machine"
  die "apt-get install failed; read $log"
}

# version_at_least HAVE WANT compares dotted versions.
version_at_least() { [ "$(printf '%s\n' "$1" "$2" | sort -V | head -1)" = "$2" ]; }

check_go() {
  has go || [ -z "${SUDO_USER:-}" ] || die "no go in PATH, which sudo replaces. If you have Go $GO_MINIMUM or newer, run: $SUDO"
  has go || die "no go in PATH; Cask needs Go $GO_MINIMUM or newer: see https://go.dev/dl, then add its bin folder to PATH"
  local have
  have=$(cd / && GOTOOLCHAIN=local go env GOVERSION)
  version_at_least "${have#go}" "$GO_MINIMUM" || die "Go $have is too old; Cask needs $GO_MINIMUM or newer: see https://go.dev/dl"
}

check_distribution() {
  local programs
  if [ "$SCOPE" = local ]; then
    mapfile -t programs < <(download_programs)
    has_apt || require_programs go "${!LOCAL[@]}" "${programs[@]}"
  elif ! has_apt || [ "$(os_release ID)" != debian ]; then
    die "the lab cluster and make test need Debian 12 or 13, with apt. On this machine, run make demo-local and make check"
  fi
}

# check_path: the demo formats a volume.
check_path() { [ "$SCOPE" != local ] || has mkfs.ext4 || die "mkfs.ext4 is not in PATH. Add $SBIN to it, as in: $SUDO"; }

check_kernel() {
  local file
  for file in /dev/fuse /dev/loop-control; do
    [ -e "$file" ] || note "warning: no $file in this kernel: volumes cannot be attached on this machine"
  done
  [ "$SCOPE" = local ] || grep -qw overlay /proc/filesystems || modprobe overlay 2>/dev/null ||
    note "warning: no overlayfs in this kernel: containerd will not run containers"
}

# link_prometheus puts promtool and the server where tests look for them. The package is not
# installed: that would start a server.
link_prometheus() {
  local packages
  packages=$("$ROOT/hack/pinned.sh" prometheus)
  cached "$CACHE/prometheus/${packages##*/}" cp -al "$packages/usr/bin"
}

install_all() {
  local name
  announce
  [ ${#MISSING[@]} = 0 ] || install_packages "${MISSING[@]}"
  check_path
  check_kernel
  "$ROOT/hack/zfs.sh" >/dev/null
  if [ "$SCOPE" != local ]; then
    link_prometheus
    for name in cryptsetup libiscsi zdb; do "$ROOT/hack/pinned.sh" $name >/dev/null; done
    "$ROOT/hack/share-root.sh" nfs >/dev/null # tests unpack the larger ones when they need them
  fi
  step "set up, with $(go env GOVERSION)"
}

check_packages() {
  [ ${#MISSING[@]} = 0 ] || die "missing packages: ${MISSING[*]}; install them with hack/setup.sh"
  check_path
  check_kernel
}

main() {
  local option action=install_all
  SCOPE=all
  for option in "$@"; do
    case $option in
    --local) SCOPE=local ;;
    --vm) PACKAGES+=("${VM[@]}") ;;
    --release) add_cross_compilers ;;
    --list) action=list_all ;;
    --announce) action=announce ;;
    --check) action=check_packages ;;
    *) die "usage: setup.sh [--local|--vm|--release] [--list|--announce|--check]" ;;
    esac
  done
  check_distribution
  check_go
  mapfile -t MISSING < <(missing_packages)
  DOWNLOADS=$(missing_downloads)
  $action
}

main "$@"
