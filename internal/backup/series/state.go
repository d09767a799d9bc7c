package series

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/cask-storage/cask/internal/backup/series/internal/index"
)

// Limits of a series.
const (
	BlockSize      = index.BlockSize // the unit in which data is compared, stored and lost
	MaxSize        = index.MaxSize   // of a member
	MaxMembers     = 32              // of a point
	MaxPoints      = 4096            // of a series, including deleted points that have not expired
	MaxDescription = 32 << 10        // bytes of Claim and Spec of a member together
	MaxNotes       = 4 << 10         // bytes of the keys and values of one map of notes
)

// State is what the newest manifest says.
type State struct {
	Name     string
	Manifest uint64    // its number
	Now      time.Time // the store's clock when it was read
	Owner    Owner
	Points   []Point // oldest first, including deleted ones
	// Handovers has the last takeover from each former owner, oldest first.
	Handovers []Handover
	// Authentic is true if one of the keys has confirmed the signature. Without keys only accidental damage is detected.
	Authentic bool
	// DamagedManifests counts newer manifests that were skipped because they are corrupt.
	DamagedManifests int
}

// Owner is who may add points. A series of plain backups has the owner "".
type Owner struct {
	ID       string            `json:"id,omitempty"`
	Released bool              `json:"released,omitempty"`
	Notes    map[string]string `json:"notes,omitempty"` // of the takeover
}

// Handover records a takeover.
type Handover struct {
	From     string    `json:"from"`
	To       string    `json:"to"`
	Forced   bool      `json:"forced,omitempty"` // From had not released the series
	Time     time.Time `json:"time"`
	Manifest uint64    `json:"manifest"`
	// Point was the newest point then; it is empty if there was none. Request.Keep spares it until From owns the series again.
	Point string `json:"point,omitempty"`
}

// Point is one instant of a series.
type Point struct {
	Name    string
	Number  uint64    // of the manifest that added it; it orders the points
	Time    time.Time // of the snapshots, by the writer's clock
	Stored  time.Time // by the store's clock
	Owner   string    // who wrote it
	Notes   map[string]string
	Members []Member
	Deleted time.Time // zero unless it is deleted; it can be read until it expires
	Damaged bool      // the last verification found that some of its data is missing or corrupt
	Stats   Stats
}

// Member is one volume of a point.
type Member struct {
	Name     string // identifies it from point to point; it may be empty if it is the only one
	Size     uint64
	Snapshot Snapshot
	// Claim and Spec are JSON that this package only stores. They are not encrypted.
	Claim, Spec json.RawMessage
	Lost        uint64 // bytes that the source could not read; Write ignores the value that it is given
}

// Snapshot identifies the source of a member. This package only stores it.
type Snapshot struct {
	Volume string `json:"volume,omitempty"`
	UID    string `json:"uid,omitempty"` // of the volume
	Epoch  uint64 `json:"epoch,omitempty"`
	Seq    uint64 `json:"seq,omitempty"`
}

// Stats counts the bytes of a write.
type Stats struct {
	Read     uint64 `json:"read,omitempty"`     // from the source
	Changed  uint64 `json:"changed,omitempty"`  // of blocks that were sent because they differ or were damaged, before compression
	Resent   uint64 `json:"resent,omitempty"`   // of blocks that were sent to empty old parts, before compression
	Uploaded uint64 `json:"uploaded,omitempty"` // of parts and of the index
}

// Point finds a point, even a deleted one.
func (s State) Point(name string) (Point, bool) {
	i := slices.IndexFunc(s.Points, func(p Point) bool { return p.Name == name })
	if i < 0 {
		return Point{}, false
	}
	return s.Points[i], true
}

// Newest returns the last point that is not deleted.
func (s State) Newest() (Point, bool) {
	for _, p := range slices.Backward(s.Points) {
		if p.Deleted.IsZero() {
			return p, true
		}
	}
	return Point{}, false
}

// Member finds a member. The empty name also finds the only member.
func (p Point) Member(name string) (Member, bool) {
	for _, m := range p.Members {
		if m.Name == name || name == "" && len(p.Members) == 1 {
			return m, true
		}
	}
	return Member{}, false
}
