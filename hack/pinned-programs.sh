#!/bin/bash
# pinned-programs.sh SET: prints a directory with a command for each program of a set in hack/pins.txt.
# The programs run with the set's own libraries, so they work on any distribution.
set -euo pipefail
. "$(dirname "$0")/lib.sh"

# write_commands OUT
write_commands() {
  local program programs=("$PACKAGES"/usr/bin/*) triple=$HOSTTYPE-linux-gnu
  mkdir "$1"
  case $SET in
  zdb | cryptsetup) programs=("$PACKAGES/sbin/$SET") ;; # the other ZFS tools must match the kernel
  esac
  for program in "${programs[@]}"; do
    printf '#!/bin/bash\nexec %q --library-path %q %q "$@"\n' "$PACKAGES/lib/$triple"/ld-linux-*.so.? \
      "$PACKAGES/lib/$triple:$PACKAGES/usr/lib/$triple" "$program" >"$1/${program##*/}"
  done
  chmod +x "$1"/*
}

SET=${1:-}
PACKAGES=$("$ROOT/hack/pinned.sh" "$SET")
out=$CACHE/pinned-programs/$SET-$(content_key "$ROOT/hack/pinned-programs.sh" -- "$PACKAGES")
cached "$out" write_commands >&2
echo "$out"
