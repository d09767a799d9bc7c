package mover

import (
	"time"

	"github.com/cask-storage/cask/internal/rules/backups"
)

// The commands that take and keep backups.
const (
	CommandProbe    = "probe"    // no task; the result is Probed
	CommandUpload   = "upload"   // Upload; the status is Progress, and the result Described
	CommandDescribe = "describe" // Describe; the result is Described
	CommandMaintain = "maintain" // Maintain; the result is Maintained
)

// ReasonSource is the reason of an upload that cannot read its snapshot.
const ReasonSource = "SnapshotUnreadable"

// Probed is what a store was seen to do.
type Probed struct {
	ConditionalWrites bool `json:"conditionalWrites"`
}

// Describe names a backup. The command fails with ReasonNotFound if the bucket lacks it.
type Describe struct {
	Series string `json:"series"`
	Point  string `json:"point"`
	Member string `json:"member,omitempty"`
}

// Upload adds a snapshot to a series. It succeeds at once if the series has the point, and fails
// with ReasonNotFound if that is deleted.
type Upload struct {
	Series string `json:"series"`
	Point  string `json:"point"`
	// Address of the volume's target. Without it the command only looks for the point, like describe.
	Address   string         `json:"address,omitempty"`
	Origin    backups.Origin `json:"origin"`
	VolumeUID string         `json:"volumeUID"`
	LostEpoch int64          `json:"lostEpoch,omitempty"` // of the volume's status
	Full      bool           `json:"full,omitempty"`      // no earlier point is a base
	Size      int64          `json:"size"`
	TakenAt   time.Time      `json:"takenAt"`
	Group     string         `json:"group,omitempty"`
	GroupSize int32          `json:"groupSize,omitempty"`
	// Bases are the earlier points that this cluster has taken. Only changes since one of them are
	// listed: after the whole cluster was cloned or set back, the series can have points of another
	// history, with the same UID and lower numbers.
	Bases []string `json:"bases,omitempty"`
}

// Progress counts the bytes of an upload.
type Progress struct {
	Read     int64 `json:"read,omitempty"`
	Sent     int64 `json:"sent,omitempty"`
	Position int64 `json:"position,omitempty"` // in the volume
}

// Described is a backup that the bucket has.
type Described struct {
	Progress
	Claim   string    `json:"claim,omitempty"` // namespace/name
	Size    int64     `json:"size"`
	TakenAt time.Time `json:"takenAt"`
	Lost    int64     `json:"lost,omitempty"` // bytes that the source could not read
}

// Maintain marks points as deleted, and expires those that were deleted long enough ago.
type Maintain struct {
	Series string   `json:"series"`
	Delete []string `json:"delete,omitempty"`
	// Hold expires nothing, because a volume reads from a deleted point.
	Hold bool `json:"hold,omitempty"`
	// Full also removes objects that no point needs, and renews locks. That reads the whole index.
	Full bool `json:"full,omitempty"`
	// Final says that all Backups of the series are deleted, so no upload waits to be resumed.
	Final bool `json:"final,omitempty"`
}

// Maintained is the result of Maintain.
type Maintained struct {
	// Settled says that the series has nothing left to expire or to remove.
	Settled bool `json:"settled,omitempty"`
}
