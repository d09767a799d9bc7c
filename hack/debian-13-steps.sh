#!/bin/bash
# debian-13-steps.sh [STEP...]: what hack/debian-13.sh runs in its new system. Without an argument
# it runs all steps, in this order: list demo-local check without-apt demo test.
set -euo pipefail
. "$(dirname "$0")/lib.sh"
cd "$ROOT"

hash_system() { content_key /etc/apt /var/lib/dpkg/status; }

# check_list: the list names what is missing, and changes nothing.
check_list() {
  local before list
  before=$(hash_system)
  list=$(hack/setup.sh --list)
  echo "$list"
  [[ $list == *gcc*contrib*pinned/sysroot* ]] || die "the list lacks gcc, contrib or the sysroot"
  [ "$(hash_system)" = "$before" ] || die "hack/setup.sh --list changed the system"
}

# without_apt stands in for another distribution: PATH has no apt and no dpkg, and the cache has no packages.
without_apt() (
  local work name
  hack/setup.sh --local
  apt-get install -y -qq --no-install-recommends curl xz-utils >/dev/null
  CASK_DEBIAN_MIRROR=$(debian_mirror)
  work=$(mktemp -d)
  mkdir "$work"/{bin,cache}
  cp -sn /usr/bin/* /usr/sbin/* "$work/bin"
  rm "$work"/bin/{apt,dpkg}*
  for name in golangci-lint actionlint; do ln -s "$CACHE/$name" "$work/cache/"; done
  export CASK_DEBIAN_MIRROR CASK_CACHE=$work/cache PATH=$work/bin:/usr/local/go/bin
  make demo-local check
)

# demo removes the lab after a failure too: its cgroups and loop devices would outlive the system.
demo() (
  trap 'make demo-down' EXIT
  make demo
)

[ "$(os_release VERSION_ID)" = 13 ] || die "this is not Debian 13: run hack/debian-13.sh"
[ $# -gt 0 ] || set -- list demo-local check without-apt demo test
for name in "$@"; do
  step "on Debian 13: $name"
  case $name in
  list) check_list ;;
  without-apt) without_apt ;;
  demo) demo ;;
  demo-local | check | test) make "$name" ;;
  *) die "no step $name; there are: list demo-local check without-apt demo test" ;;
  esac
done
