// Package zvol is a store.Store on zvols of a node whose kernel has ZFS.
//
// A volume is a dataset with two zvols. vol has the content, as any machine can read it. log
// makes changes atomic. The package does not link ZFS: it uses the two as block devices, and
// the node's zfs command for the rest. A Dataset runs that command, in the same process or in
// the IO container. DESIGN.md has the failures.
//
// # Order
//
// Apply writes a record of each operation to log. When that write has completed, it changes
// vol. Flush flushes only log. Open performs the records after the last checkpoint again, in
// order, which is harmless. So content and mark are those of the last record.
//
// After a loss of power, all datasets of a pool are as they were at one TXG. Each zvol also has
// what its own intent log has: everything before its last flush. Everything depends on this
// invariant:
//
//	vol has nothing of an operation whose record log does not have.
//
// It holds because the record is written first, so a TXG with the change has the record. And
// vol is flushed only for a checkpoint, after log.
//
// # Log
//
// Numbers are little-endian, and sizes are in bytes. The format is frozen. Its version is in
// the superblock.
//
//	0      superblock of even generations       4 KiB  superblock of odd ones
//	64 KiB checkpoint of even generations, 2 MiB; then that of odd ones
//	5 MiB  description of even generations, 1 MiB; then that of odd ones
//	8 MiB  ring
//	then   slots of 1 MiB + 64 KiB, with the table of each snapshot
//
//	superblock: magic u64, version u32, block size u32, generation u64,
//	            incarnation u64, number u64, position u64, ring size u64,
//	            checkpoint length u32, checkpoint CRC-32C u32, CRC-32C u32
//	checkpoint: size u64, mark u64, record, snapshots, kept u8 (1: mark u64,
//	            size u64, record, number u64, slot u32, snapshots), table
//	record:     length u32 (all ones: never set), bytes
//	snapshots:  count u32, each: seq u64, size u64, number u64, slot u32,
//	            length u8, name
//	table:      log2 of the region size u32, count u32, a Seq u64 each, a bit each
//	slot:       magic u64, length u32, CRC-32C u32, mark u64, table
//	description: CRC-32C u32 of what follows, length u32, generation u64, bytes
//
// A record in the ring takes whole sectors of 512 bytes. The first one is the header:
//
//	magic u32, CRC-32C u32 of what follows, incarnation u64, number u64, kind u8,
//	flags u8, 0 u16, slot u32, seq u64, base u64, offset u64, length u64,
//	payload length u32, zeroes; then the payload
//
// A record counts if its number follows the one before, its checksum is right, and its
// incarnation is that of the superblock. Each Open begins a new incarnation.
//
// # Changed blocks
//
// A table has the highest Seq that changed each region. A region has 1 MiB, or more in a volume
// of more than 128 GiB. The table is part of the checkpoint, and each snapshot has a copy of it
// in a slot.
//
// # Concurrency
//
// As store.Store. The order of locks is life, past.use, mu, past.mu. Only a scrub has a goroutine.
package zvol
