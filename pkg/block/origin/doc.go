// Package origin gives a device the content of another one while it is in use. At first, what
// is read comes from the source, which never changes. What a host writes, and what Copy
// copies, is in the device from then on.
//
// # Format of the device below
//
//	0       head: "CASKCOPY", version u32 (1), chunk u32 (65536), size of the source u64, state u8
//	32      the name of the source: text for people, padded with zeroes to 480 bytes; may be empty
//	4096    map: a bit for each chunk of the source, the lowest bit first; 1: the chunk is copied
//	Head()  what hosts see, from its first byte on
//
// Numbers are little endian. State is 1 when everything is copied; then the map means nothing.
// An empty head counts as state 0: v0.2.0 writes the head only at the end. The head is in front
// of the content, so that the device can grow at any time.
//
// # Order
//
// The device below keeps a prefix of what it has acknowledged. So each step waits for the one
// before:
//
//  1. The head is written, once.
//  2. The content of the chunk is written, and the host's data over it.
//  3. Its bit is written.
//  4. The host gets its answer, and later reads come from the device.
//
// After a crash between the steps, the chunk is read from the source again. Its write was not
// acknowledged, so the host cannot expect it. State becomes 1 after a flush of everything.
//
// A read from the source counts only if the device below still answers: see fromSource.
//
// # Holes and damage
//
// Copy asks a SparseSource where it has data, and unmaps the rest without reading it.
//
// A chunk with a block that the source cannot read stays uncopied, and so does the device as a
// whole. Reads of that block fail, and reads of the chunk's other blocks come from the source. A
// write to the chunk succeeds only if it replaces all of the damage. Only ZeroUnreadable makes
// zeroes of such blocks.
//
// # Concurrency
//
// A Device may be used from any goroutine. Requests that change a chunk which is not copied
// take turns; all others go to the device below at once. Close waits for the requests.
package origin
