# job.sh: what the kernel and the distribution's tools do in the VM; TestKernel puts
# the words of vmtest and what is expected before it.
# shellcheck shell=bash disable=SC2154
step modules
for m in virtio_blk virtio_pci zfs; do modprobe $m || echo "FAIL modprobe $m"; done
for _ in $(seq 50); do [ -b /dev/vde ] && break; sleep 0.2; done
zfs version
same "the module's version" "$(cut -d- -f1 /sys/module/zfs/version)" "$VERSION"
same "the tools' version" "$(zfs version | head -1 | cut -d- -f2)" "$VERSION"

# device NAME is the block device of a zvol or of a snapshot of one: there is no udev.
device() {
  local d
  for d in /dev/zd*[0-9]; do
    [ "$(/lib/udev/zvol_id "$d" 2>/dev/null)" = "$1" ] && echo "$d" && return
  done
  echo "no device of $1" >&2
  return 1
}
sum() { dd if="$(device "$1")" bs=1M iflag=direct 2>/dev/null | sha256sum | cut -d' ' -f1; }

# check_extent NAME DISK [VOLUME-SUM]: without a sum, the volume may have any content.
check_extent() {
  local dir=/tmp/${2##*/}
  step "$1"
  mkdir "$dir" # a pool made on a file is opened on a regular file only
  check "$1: a copy of the extent" cp --sparse=always "$2" "$dir/extent"
  check "$1: import" zpool import -d "$dir" -f -N "$POOL"
  zpool status -v "$POOL"
  check "$1: snapshots have devices" zfs set snapdev=visible "$POOL/vol"
  same "$1: one snapshot" "$(zfs list -H -t snapshot -o name "$POOL/vol" | wc -l)" 1
  wait_for "$1: the volume's device" device "$POOL/vol"
  wait_for "$1: the snapshot's device" device "$POOL/vol@first"
  if [ $# = 3 ]; then
    same "$1: the volume's bytes" "$(sum "$POOL/vol")" "$3"
  else
    echo "$1: the volume has the sum $(sum "$POOL/vol"); what was flushed has $LAST"
  fi
  [ "$1" != deduplicated ] || check "$1: blocks are shared" test "$(zpool get -Hp -o value dedupratio "$POOL" | tr -cd 0-9)" -gt 100
  same "$1: the snapshot's bytes" "$(sum "$POOL/vol@first")" "$FIRST"
  check "$1: scrub" zpool scrub -w "$POOL"
  same "$1: errors found" "$(zpool status -x "$POOL" | grep -c 'is healthy')" 1
  dd if=/dev/urandom of="$(device "$POOL/vol")" bs=4k count=64 seek=100 oflag=direct conv=fsync 2>/dev/null
  same "$1: the kernel writes to it" "$?" 0
  check "$1: export" zpool export "$POOL"
  rm -r "$dir" # it is in memory
}

check_extent "after a clean stop" /dev/vda "$LAST"
if [ "$RELEASE" = oldest ]; then
  check_extent "after a crash" /dev/vdb "$LAST"
else # it drops a part of each write that has several records in the log: see docs/recovery.md
  check_extent "after a crash" /dev/vdb
fi
check_extent "after a crash and a replay" /dev/vdc "$LAST"
check_extent "after decryption" /dev/vdd "$LAST"
check_extent deduplicated /dev/vde "$LAST"
