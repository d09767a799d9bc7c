package target

import (
	"context"

	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

// Status is what a target tells people, on transitions only.
type Status struct {
	// Core is what the core says. A new field of the core needs no other place: Reporters
	// read it here. The fields below that repeat it stay for programs that use them.
	Core     volume.Status
	Epoch    uint64
	Serving  bool   // has a quorum and accepts I/O
	Reason   string // CamelCase, why not Serving; "Serving" when it is
	Message  string // object, cause, next step
	Unclean  string // not empty: the volume was reopened from the best copy, and why
	Level    string // in force
	Settled  bool   // level and voters are as they are to be
	Change   string // of level or voters, under way
	Size     uint64 // that hosts may use, bytes; 0: not known yet
	Resizing string // not empty: why the size is not yet what it is to be,
	Resize   string // and the reason, CamelCase
	Exposed  uint64 // acknowledged operations that one voter alone had lately; order of magnitude
	Replicas []ReplicaStatus
	Verified *Verification // the last one since the target started, nil: none
	Repaired *RepairResult // likewise
	// Stores has what each replica has reported last. Read only.
	Stores   map[quorum.ReplicaID]store.Report
	Scrubbed bool // all voters have done the scrub that Settings.Scrub asks for
}

// ReasonRecordRefused is the Reason of a target that does not go by the
// volume's record. It holds no epoch.
const ReasonRecordRefused = "RecordRefused"

// ReplicaStatus is one replica as the target sees it.
type ReplicaStatus struct {
	ID      quorum.ReplicaID
	Voter   bool
	State   string // api/v1alpha1's Replica… states
	Reason  string // CamelCase
	Message string
	// Bytes that could not be read there since the target started: Found in
	// all, Healed from another replica, Damaged still.
	Found, Healed, Damaged uint64
	Repair                 string // a late repair: where, and from which replica
	Trouble                string // not empty: damage that stays, and what to do
	// Progress of a rebuild, bytes; zero otherwise.
	Done, Total uint64
}

// Reporter publishes a Status; it must not block for long.
type Reporter interface {
	Report(ctx context.Context, s Status) error
}

// Snapshotter takes and drops snapshots by name. A Target is one.
type Snapshotter interface {
	Past
	PrepareSnapshot(ctx context.Context) error
	TakeTogether(ctx context.Context, name string, others func(context.Context) error) (Snapshot, error)
	TakeSnapshot(ctx context.Context, name string) (Snapshot, error)
	DropSnapshot(ctx context.Context, name string) error
}

// Past works with the snapshots that a volume has. A Target is one.
type Past interface {
	Snapshots(ctx context.Context) ([]Snapshot, error)
	Changed(ctx context.Context, in store.Span, from uint64) (volume.Page, error)
	RollBack(ctx context.Context, to store.SnapshotInfo) error
}

// Access decides which hosts may connect.
type Access interface {
	// Admit returns nil when the host of this NQN may use the volume now,
	// else an error that says who may.
	Admit(ctx context.Context, hostNQN string) error
	// Changed is closed, and replaced, when an answer may have changed;
	// established connections are then asked about again.
	Changed() <-chan struct{}
}
