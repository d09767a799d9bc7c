#!/bin/bash
# pin.sh: writes hack/pins.txt with the versions of Debian 12's latest point release. It needs apt,
# which checks Debian's signatures. The security archive is left out: it drops a file as soon as
# there is a newer one.
set -euo pipefail
shopt -s inherit_errexit
. "$(dirname "$0")/lib.sh"

SETS='sysroot libc6 libc6-dev linux-libc-dev libzfslinux-dev libjemalloc-dev liblz4-dev libtirpc-dev zlib1g-dev
zfs zfs-dkms
shellcheck shellcheck libc6 libffi8 libgmp10
libiscsi libiscsi-bin libiscsi7 libc6 libcunit1 libibverbs1 librdmacm1 libnl-3-200 libnl-route-3-200
zdb zfsutils-linux libzfslinux-dev libzpool5linux libzfs4linux libnvpair3linux libc6 zlib1g libuuid1 libblkid1 libudev1
zdb libtirpc3 libgssapi-krb5-2 libkrb5-3 libk5crypto3 libcom-err2 libkrb5support0 libkeyutils1
prometheus prometheus'

# list_pins ARCH
list_pins() {
  local set packages package
  local options=(-q -o APT::Architecture="$1" -o APT::Architectures="$1" -o APT::Sandbox::User=root -o Dir::State::status=/dev/null
    -o Dir::State::lists="$WORK/lists" -o Dir::Cache="$WORK" -o Dir::Etc::sourcelist="$WORK/bookworm.list" -o Dir::Etc::sourceparts=-)
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(debian_mirror) bookworm main contrib" >"$WORK/bookworm.list"
  apt-get "${options[@]}" --error-on=any update >&2
  apt-cache "${options[@]}" dumpavail |
    awk '$1 == "Package:" { name = $2 } $1 == "Filename:" { path = $2 } $1 == "SHA256:" { sum = $2 } NF == 0 { print name, sum, path }' >"$WORK/all"
  while read -r set packages; do
    for package in $packages; do
      awk -v head="$set $1" -v name="$package" '$1 == name { print head, $2, $3; found = 1 } END { exit !found }' "$WORK/all" ||
        die "Debian 12 has no package $package for $1"
    done
  done <<<"$SETS"
}

require_programs apt-get apt-cache
WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
mkdir -p "$WORK/lists/partial"
pins=$(for arch in amd64 arm64; do list_pins $arch; done)
printf '%s\n' "# Written by hack/pin.sh: set, architecture, SHA-256, path in Debian's archive." "$pins" >"$ROOT/hack/pins.txt"
