#!/bin/bash
# local.sh: a volume as processes of this machine, three replicas and a target. Files are
# written to a file system on it while a replica and the target are killed; then every
# file is checked. Builds only what this needs, and removes all but the programs.
# local.sh sweep only removes what runs that were killed have left.
set -Eeuo pipefail
. "$(dirname "$0")/../lib.sh"
cd "$ROOT"
export CASK_CLOCK=$((EPOCHSECONDS - SECONDS))

BIN=$ROOT/build/demo
FILE_SIZE=64K
WRITER=

# cask runs cask local; which volume the user worked with last stays as it is.
cask() { XDG_CACHE_HOME=$WORK/cache "$BIN/kubectl-cask" local "$1" --dir "$WORK/volume" "${@:2}"; }

# build compiles the three programs together, so that they share what they import, without
# what they need in a cluster only. Static programs run with any C library.
build() {
  step "building the command cask, the target and the replica"
  hack/setup.sh --local
  local flags=(-trimpath -buildvcs=false -tags "netgo,osusergo,without_kubernetes,$ZFS_TAG") programs=(./cmd/kubectl-cask ./cmd/target ./cmd/replica)
  export CGO_ENABLED=1
  with_zfs
  mkdir -p "$BIN"
  GOGC=$COMPILER_GOGC go build -v "${flags[@]}" -ldflags -extldflags=-static -o "$BIN/" "${programs[@]}" 2>&1 | progress "packages" "$(go list -deps "${flags[@]}" "${programs[@]}" | wc -l)"
  ln -sf target "$BIN/cask-target"
  ln -sf replica "$BIN/cask-replica"
}

start_volume() {
  step "starting a volume: three replicas and a target, each a process"
  cask up --replicas 3 --size 1Gi 2>/dev/null | grep -E '^(volume|processes)'
}

attach() {
  local device
  device=$(cask attach)
  [ -n "${FORMATTED:-}" ] || mkfs.ext4 -q "$device"
  FORMATTED=yes
  mount "$device" "$WORK/files"
  note "$device is mounted, with ext4"
}

detach() {
  umount "$WORK/files"
  cask detach
}

# write_files notes the checksum of each file that fsync has accepted.
write_files() {
  local n=0 sum
  until [ -e "$WORK/stop" ]; do
    n=$((n + 1))
    head -c $FILE_SIZE /dev/urandom >"$WORK/content"
    dd if="$WORK/content" of="$WORK/files/$n" bs=$FILE_SIZE conv=fsync status=none
    read -r sum _ < <(sha256sum "$WORK/content")
    echo "$sum  $n" >>"$WORK/written"
  done
}

written() { wc -l <"$WORK/written"; }
written_at_least() { [ "$(written)" -ge "$1" ]; }

# process NUMBER prints an ID: 1 is the target, 2 to 4 are the replicas.
process() { cask status | sed -n 's/^processes //p' | grep -oE '\b[0-9]+\b' | sed -n "$1p"; }

# kill_process NAME NUMBER
kill_process() {
  local began before
  step "killing $1 while files are written"
  kill -KILL "$(process "$2")"
  began=$(date +%s%3N)
  before=$(written)
  wait_for 120 "files written after the end of $1" written_at_least $((before + 20))
  note "20 more files within $(($(date +%s%3N) - began)) ms; $(written) so far"
}

start_writing() {
  step "writing files of $FILE_SIZE, each with fsync"
  : >"$WORK/written"
  write_files &
  WRITER=$!
  wait_for 120 "the first files" written_at_least 50
  note "$(written) files so far"
}

stop_writing() {
  touch "$WORK/stop"
  wait "$WRITER" || die "a write failed"
  WRITER=
}

check_files() {
  step "attaching the volume again and checking every file"
  detach
  attach
  (cd "$WORK/files" && sha256sum --quiet -c "$WORK/written") || die "files are lost or damaged"
}

# cleanup ends the processes and removes the mount, the device and the data.
cleanup() {
  local code=$?
  trap '' INT TERM
  set +e
  if [ $code = 130 ]; then
    step "interrupted: removing the volume"
  elif [ $code != 0 ] && [ -d "$WORK/volume/logs" ]; then
    tail -n 5 "$WORK"/volume/logs/*.log >&2
    note "$(written) files were written" >&2
  fi
  remove_volume
}

remove_volume() {
  touch "$WORK/stop"
  [ -z "$WRITER" ] || timeout 20 tail --pid="$WRITER" -f /dev/null || true
  if grep -qF " $WORK/files " /proc/mounts; then timeout 20 umount "$WORK/files" || umount -l "$WORK/files"; fi
  [ ! -e "$WORK/volume/state.json" ] || cask down
  rm -rf "$WORK"
}

# sweep removes the volumes of this checkout's runs that were killed.
sweep() {
  local owner pid root
  for owner in /var/tmp/cask-demo.*/owner; do
    read -r pid root 2>/dev/null <"$owner" || continue
    if [ "$root" != "$ROOT" ] || [ -d "/proc/$pid" ]; then continue; fi
    step "removing the volume that a killed run left in ${owner%/*}"
    WORK=${owner%/*} remove_volume
  done
}

main() {
  require_root "the local demo"
  sweep
  WORK=$(mktemp -d /var/tmp/cask-demo.XXXXXX)
  echo "$$ $ROOT" >"$WORK/owner"
  trap cleanup EXIT
  trap 'exit 130' INT TERM
  mkdir "$WORK/files"
  build
  start_volume
  attach
  start_writing
  kill_process "a replica" 2
  kill_process "the target" 1
  stop_writing
  check_files
  step "nothing is lost: all $(written) files are there, although a replica and the target were killed"
}

case ${1:-} in
'') main ;;
sweep) sweep ;;
*) die "usage: local.sh [sweep]" ;;
esac
