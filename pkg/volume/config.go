package volume

import (
	"time"

	"github.com/cask-storage/cask/pkg/quorum"
)

// Time is a reading of a monotonic clock.
type Time time.Duration

// Bounds limit what a target holds and moves. The window must be smaller than the backlog,
// and smaller than a replica's tail (replica.Config).
type Bounds struct {
	WindowBytes  int // operations that are not acknowledged
	WindowOps    int
	BacklogBytes int // operations kept for replicas that are behind
	BacklogOps   int
	CopyChunk    uint64 // bytes that a rebuild copies at once
	CopyNote     uint64 // bytes that an interrupted rebuild copies again at most
	CopyLeast    uint64 // bytes per second of a rebuild, however slow the host's writes are
	CopyMost     uint64 // bytes per second of a rebuild at most
	VerifyRegion uint64 // bytes of each digest that a verification compares first,
	VerifyPiece  uint64 // and where these differ; both are multiples of store.DigestUnit
}

// DefaultBounds are those of every target outside the simulator.
func DefaultBounds() Bounds {
	return Bounds{WindowBytes: 4 << 20, WindowOps: 1024, BacklogBytes: 16 << 20, BacklogOps: 4096, CopyChunk: 256 << 10, CopyNote: 128 << 20,
		CopyLeast: 8 << 20, CopyMost: 2 << 30, VerifyRegion: 32 << 20, VerifyPiece: 512 << 10}
}

// Config is what a core is made with. Configure and Resize change Layout and Size later.
type Config struct {
	Instance string             // unique to this run of the target
	Level    quorum.Level       // without a Layout
	Replicas []quorum.ReplicaID // without a Layout: in the order in which reads prefer them
	// Layout is what the target changes the record's level and voters to. With nil both
	// stay as they are. With a Layout the Authority must keep all fields of a Record.
	Layout *Layout
	Size   uint64 // bytes that the volume should have
	Volume string
	// AlwaysDurable makes every write wait for stable storage.
	AlwaysDurable bool
	// VerifyFirst is the time from the start to the first verification, VerifyEvery the
	// time from one verification to the next. If VerifyEvery is 0, only Verify begins one.
	VerifyEvery, VerifyFirst Time
	Timing                   Timing
	Bounds                   Bounds // DefaultBounds when zero
}

// Timing holds the intervals. Lease must never change: all targets of a volume must have
// the same.
type Timing struct {
	Lease        Time // how long a confirmation allows reads
	LeaseWait    Time // how long a new target waits for an older one's lease: Lease plus clock drift
	Ping         Time // between confirmations
	Dead         Time // a replica that is silent for this long is disconnected
	Grace        Time // how long recovery waits for replicas that it could do without
	UncleanGrace Time // the same before a recovery that may lose unflushed writes
	Retry        Time // between attempts at what has failed
	Pull         Time // a replica that fetches a chunk for this long is disconnected
	Evict        Time // how long a failed voter may block I/O before it loses its vote
}

// DefaultTiming suits a cluster on one site.
func DefaultTiming() Timing {
	const ms = Time(time.Millisecond)
	return Timing{Lease: 1500 * ms, LeaseWait: 1650 * ms, Ping: 400 * ms, Dead: 4000 * ms,
		Grace: 300 * ms, UncleanGrace: 8000 * ms, Retry: 1000 * ms, Evict: 2000 * ms, Pull: 3000 * ms}
}
