#!/bin/bash
# zfs-internals.sh [--accept]: fails if a function of ZFS that the engine mirrors, replaces or relies on
# is not as it was when someone last read it. --accept records the pinned sources as read.
set -euo pipefail
shopt -s inherit_errexit
. "$(dirname "$0")/lib.sh"

LIST=${CASK_ZFS_INTERNALS:-$ROOT/pkg/store/dmu/zfs_internals.txt}
SOURCES=$("$ROOT/hack/pinned.sh" zfs)/usr/src/zfs

# fingerprint FILE FUNCTION: in ZFS's style a name begins a line, and so does the last brace.
fingerprint() {
  local text
  text=$(sed -n "/^$2(/,/^}/p" "$SOURCES/$1")
  [ -n "$text" ] || die "ZFS has no $2 in $1 any more: find what took its place, and change ${LIST##*/}"
  sha256sum <<<"$text" | cut -c1-8
}

# list_current prints the list with the fingerprints of the pinned sources.
list_current() {
  local line file function sum
  while IFS= read -r line; do
    if [[ $line =~ ^(#|$) ]]; then
      echo "$line"
    else
      read -r file function _ <<<"$line"
      sum=$(fingerprint "$file" "$function")
      echo "$file $function $sum"
    fi
  done <"$LIST"
}

current=$(list_current)
if [ "${1:-}" = --accept ]; then
  echo "$current" >"$LIST"
elif changed=$(grep -vxFf "$LIST" <<<"$current"); then
  die "these functions of ZFS have changed; see \"Move to a newer ZFS\" in pkg/store/dmu/DESIGN.md:"$'\n'"$changed"
fi
