# job.sh: what runs in the VM. TestPowerCuts puts the words of vmtest before it, and BOOT, LAST
# and FLUSHED. Record n of the ledger is 4 KiB of its number.
# shellcheck shell=bash disable=SC2154,SC2016
cask() { /tmp/job/cask local "$1" --dir /node/volume "${@:2}"; }

count_lost() {
  perl -e 'open(F, "/mnt/ledger"); $lost = 0;
    for (0 .. $ARGV[0] - 1) { read(F, $record, 4096); $lost++ if $record ne sprintf("%07d\n", $_) x 512 }
    print $lost' "$FLUSHED"
}

# write_ledger also writes and deletes other files, without a flush. The canary of each record
# stays in the page cache of the node, so a cut that is too kind leaves the last one.
write_ledger() {
  perl -e 'use IO::Handle; use Fcntl; $| = 1; $n = $ARGV[0];
    sysopen(F, "/mnt/ledger", O_WRONLY | O_CREAT) or die $!; sysseek(F, $n * 4096, 0);
    while (1) {
      open(G, ">", "/mnt/other" . $n % 7); print G "x" x rand(20000); close G;
      syswrite(F, sprintf("%07d\n", $n) x 512) == 4096 && F->sync or die $!;
      open(C, ">", "/node/canary$ARGV[1]-" . ++$n); print C "cached"; close C;
      print "@@ FLUSHED $n.\n";
    }' "$FLUSHED" "$BOOT"
}

step "the node's disk"
modprobe -a virtio_blk crc32c ext4 fuse loop
wait_for "the disk" test -b /dev/vda
[ "$BOOT" != 0 ] || mkfs.ext4 -q -E lazy_journal_init=1 /dev/vda
check "mount it" mount --mkdir /dev/vda /node
same "what was only in the page cache" "$(cat "/node/canary$((BOOT - 1))-$FLUSHED" 2>/dev/null)" ""

step "the volume"
check "start" cask up --replicas 1 --size 256Mi
device=$(cask attach)
same "the device's size" "$(blockdev --getsize64 "$device")" $((256 << 20))
[ "$BOOT" != 0 ] || mkfs.ext4 -q "$device"
check "replay the journal" e2fsck -p -E journal_only "$device"
check "the file system is consistent" e2fsck -fn "$device"
check "mount" mount "$device" /mnt
mountpoint -q /mnt || { tail -n 20 /node/volume/attach.json /node/volume/logs/*; exit; }
same "flushed records lost, of $FLUSHED" "$(count_lost)" 0
[ "$BOOT" != "$LAST" ] || exit

step "writing until the power is cut"
echo 0 >/proc/sys/vm/dirty_writeback_centisecs
echo 360000 >/proc/sys/vm/dirty_expire_centisecs
write_ledger
echo "FAIL the writer ended"
