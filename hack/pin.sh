#!/bin/bash
# pin.sh: writes hack/pins.txt with the versions of Debian 12's latest point release, and with the newest
# sources of ZFS in Debian 13's backports. It needs apt, which checks Debian's signatures. The security
# archive is left out: it drops a file as soon as there is a newer one.
set -euo pipefail
shopt -s inherit_errexit
. "$(dirname "$0")/lib.sh"

SETS='sysroot libc6 libc6-dev linux-libc-dev libjemalloc-dev liblz4-dev libssl-dev libtirpc-dev zlib1g-dev
shellcheck shellcheck libc6 libffi8 libgmp10
libiscsi libiscsi-bin libiscsi7 libc6 libcunit1 libibverbs1 librdmacm1 libnl-3-200 libnl-route-3-200
zdb zfsutils-linux libzfslinux-dev libzpool5linux libzfs4linux libnvpair3linux libc6 zlib1g libuuid1 libblkid1 libudev1
zdb libtirpc3 libgssapi-krb5-2 libkrb5-3 libk5crypto3 libcom-err2 libkrb5support0 libkeyutils1
cryptsetup cryptsetup-bin libcryptsetup12 libc6 libargon2-1 libblkid1 libdevmapper1.02.1 libgcc-s1 libjson-c5 libpcre2-8-0
cryptsetup libpopt0 libselinux1 libssl3 libudev1 libuuid1
prometheus prometheus'

# list_pins ARCH
list_pins() {
  local set packages package
  local options=(-q -o APT::Architecture="$1" -o APT::Architectures="$1" -o APT::Sandbox::User=root -o Dir::State::status=/dev/null
    -o Dir::State::lists="$WORK/lists" -o Dir::Cache="$WORK" -o Dir::Etc::sourcelist="$WORK/sources.list" -o Dir::Etc::sourceparts=-)
  printf '%s\n' "deb $ORIGIN bookworm main contrib" "deb-src $ORIGIN trixie-backports contrib" >"$WORK/sources.list"
  apt-get "${options[@]}" --error-on=any update >&2
  apt-cache "${options[@]}" dumpavail |
    awk '$1 == "Package:" { name = $2 } $1 == "Filename:" { path = $2 } $1 == "SHA256:" { sum = $2 } NF == 0 { print name, sum, path }' >"$WORK/all"
  while read -r set packages; do
    for package in $packages; do
      awk -v head="$set $1" -v name="$package" '$1 == name { print head, $2, $3; found = 1 } END { exit !found }' "$WORK/all" ||
        die "Debian 12 has no package $package for $1"
    done
  done <<<"$SETS"
  apt-cache "${options[@]}" showsrc zfs-linux |
    awk -v head="zfs $1" 'length($1) == 64 && $3 ~ /\.orig\.tar\.gz$/ { print head, $1, "pool/contrib/z/zfs-linux/" $3 }' | sort -k 4V | tail -n 1 | grep . ||
    die "Debian 13's backports have no sources of ZFS"
}

require_programs apt-get apt-cache
ORIGIN="[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(debian_mirror)"
WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
mkdir -p "$WORK/lists/partial"
pins=$(for arch in amd64 arm64; do list_pins $arch; done)
printf '%s\n' "# Written by hack/pin.sh: set, architecture, SHA-256, path in Debian's archive." "# Date: $(date -u +%Y%m%dT%H%M%SZ)" "$pins" >"$ROOT/hack/pins.txt"
