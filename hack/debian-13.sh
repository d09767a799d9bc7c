#!/bin/bash
# debian-13.sh: runs the README's commands in a minimal Debian 13, from a clone of HEAD (as root).
#   debian-13.sh [STEP...]        creates the system, runs the steps, and removes it
#   debian-13.sh create|remove    keeps a system between commands, to debug a failure
#   debian-13.sh run COMMAND...   runs a command in its clone
# hack/debian-13-steps.sh has the steps. Mounts exist only in private namespaces, and end with them.
set -euo pipefail
. "$(dirname "$0")/lib.sh"

TREE=/var/tmp/cask-debian-13
CLONE=/root/cask
# Static Go programs are the same on every distribution, so the system shares their caches.
SHARED=(kube sidecars helm tools golangci-lint actionlint)
# How this machine reaches the network.
NETWORK='^((http|https|no)_proxy|(HTTP|HTTPS|NO)_PROXY|CASK_DEBIAN_MIRROR)='

create() {
  local mirror
  remove
  mirror=$(debian_mirror)
  step "creating Debian 13 in $TREE"
  mkdir -p "$TREE"
  apt-config dump | grep -E '^Acquire::(https?::|Check-)' >"$TREE/apt.conf" || true
  cat >"$TREE/debian.sources" <<END
Types: deb
URIs: $mirror
Suites: trixie
Components: main
Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg
END
  unshare --mount --propagation private mmdebstrap --quiet --mode=root --variant=minbase --include=ca-certificates,git,make \
    --aptopt="$TREE/apt.conf" trixie "$TREE/root" "$TREE/debian.sources" 9>&-
  mv "$TREE"/root/etc/apt/sources.list.d/{*.sources,debian.sources}
  cp /etc/hosts /etc/resolv.conf "$TREE/root/etc/"
  touch "$TREE/root/etc/machine-id" # a machine that has booted has one, and the lab mounts over it
  cp -rL /usr/local/share/ca-certificates "$TREE/root/usr/local/share/"
  git -c advice.detachedHead=false clone -q --no-hardlinks "$ROOT" "$TREE/root$CLONE"
  run update-ca-certificates >/dev/null
}

# remove never deletes through a mount: that would delete this machine's files.
remove() {
  ! grep -qF " $(realpath -m "$TREE")/" /proc/self/mountinfo || die "something is mounted below $TREE: unmount it, then run this again"
  rm -rf --one-file-system "$TREE"
}

# share DIRECTORY PATH [OPTION] shows a directory of this machine at a path in the system.
share() { mkdir -p "$1" && mount --mkdir --bind -o "${3:-rw}" "$1" "$TREE/root$2"; }

# enter COMMAND... is the first process of new namespaces. The lab needs a real root mount, which
# chroot does not give.
enter() {
  local name directory variables goroot
  goroot=$(go env GOROOT)
  mapfile -t variables < <(env | grep -E "$NETWORK")
  for name in GOPROXY GOSUMDB GOMODCACHE GOCACHE; do variables+=("$name=$(go env $name)"); done
  mount --bind "$TREE/root" "$TREE/root"
  for directory in /dev /sys; do mount --rbind $directory "$TREE/root$directory"; done
  mount -t tmpfs tmpfs "$TREE/root/run"
  share "$goroot" /usr/local/go ro
  for directory in "$(go env GOMODCACHE)" "$(go env GOCACHE)"; do share "$directory" "$directory"; done
  for name in "${SHARED[@]}"; do share "$CACHE/$name" "/root/.cache/cask/$name"; done
  share "${XDG_CACHE_HOME:-$HOME/.cache}/golangci-lint" /root/.cache/golangci-lint
  mount -t proc proc "$TREE/root/proc"
  cd "$TREE/root"
  pivot_root . mnt
  hash -r
  umount -l /mnt
  cd "$CLONE"
  # Not exec: bash stays, and reaps the processes that lose their parent.
  env -i HOME=/root PATH=/usr/local/go/bin:/usr/sbin:/usr/bin "${variables[@]}" "$@"
}

run() {
  [ -d "$TREE/root$CLONE" ] || die "there is no system in $TREE: run hack/debian-13.sh create"
  unshare --mount --propagation private --pid --fork --kill-child bash -euc \
    "$(declare -p TREE CLONE CACHE SHARED NETWORK && declare -f share enter); enter \"\$@\"; exit" bash "$@" 9>&-
}

# run_steps STEP... keeps the system's logs.
run_steps() {
  local status=0 logs=$ROOT/build/test/debian-13
  create
  run hack/debian-13-steps.sh "$@" || status=$?
  rm -rf "$logs" && mkdir -p "$logs"
  cp -r "$TREE/root$CLONE"/build/{check,test} "$TREE"/root/tmp/cask-*.log "$TREE"/root/root/.cache/cask/*.log "$logs" 2>/dev/null || true
  remove
  [ $status = 0 ] || die "a step failed on Debian 13 (logs in $logs)"
}

require_root "a Debian 13 system"
require_programs git go mmdebstrap pivot_root unshare
exec 9>"$TREE.lock"
flock -n 9 || die "another hack/debian-13.sh uses $TREE: wait for it"
case ${1:-} in
create | remove | run) "$@" ;;
*) run_steps "$@" ;;
esac
