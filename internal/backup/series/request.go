package series

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/cask-storage/cask/pkg/block"
)

// Request describes a point to write.
type Request struct {
	Name    string    // see CheckName
	Time    time.Time // of the snapshots; zero means now
	Notes   map[string]string
	Members []Source

	// Owner must own the series. The first write creates the series with this owner.
	Owner string
	// Release releases the series in the same manifest.
	Release bool

	// Keep, unless it is zero, deletes all but that many points in the same manifest, and expires the points that
	// were deleted at least KeepDeleted ago. Deleted points expire earlier if the series is full.
	Keep        int
	KeepDeleted time.Duration

	// Progress, unless it is nil, is called often, by the goroutine that called Write. It must be quick.
	Progress func(Progress)
}

// Source is a member to write.
type Source struct {
	Member
	// Data reads the snapshot, in several goroutines, at most 256 KiB at a time and never beyond Size.
	// An error of class block.ErrMedium records the block as lost. Any other error ends the write.
	Data ReaderAt
	// Allocated lists what may not read as zeroes. If it is nil, everything is read.
	Allocated Lister
	// Changed returns the list of what may differ between a member of an earlier point and the snapshot, or nil if it
	// cannot tell. It is asked about one point after another, the newest first. If no point has a list, or Changed is
	// nil, all that is allocated is read and compared. A list that omits a change makes the backup wrong.
	Changed func(Point, Member) Lister
}

// ReaderAt fills p from byte off. A snapshotio.Reader and a [Reader] are both one.
type ReaderAt interface {
	ReadAt(ctx context.Context, p []byte, off uint64) error
}

// Lister returns the page of a list that begins at byte from, and where the next page begins; 0 means that there is none.
// Extents need no alignment, and may reach beyond the end of the volume.
type Lister func(ctx context.Context, from uint64) (extents block.Set, next uint64, err error)

// Progress says how far a write is.
type Progress struct {
	Stats
	Done, Total uint64 // the position in the members, and the sum of their sizes
}

const maxNameLength = 200

var namePattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$`)

// CheckName checks the name of a series or of a point.
func CheckName(name string) error {
	if len(name) > maxNameLength || !namePattern.MatchString(name) {
		return fmt.Errorf("%w: name %.220q: use up to %d lowercase letters, digits, dots and hyphens, with a letter or digit at each end",
			ErrInvalid, name, maxNameLength)
	}
	return nil
}

func (r Request) check() error {
	if err := CheckName(r.Name); err != nil {
		return err
	}
	if len(r.Members) == 0 || len(r.Members) > MaxMembers {
		return fmt.Errorf("%w: a point of %d volumes: it needs from 1 to %d", ErrInvalid, len(r.Members), MaxMembers)
	}
	if r.Keep < 0 || r.KeepDeleted < 0 {
		return fmt.Errorf("%w: the number of points to keep and the time to keep deleted ones must not be negative", ErrInvalid)
	}
	if r.Release && r.Owner == "" {
		return fmt.Errorf("%w: only an owner can release a series", ErrInvalid)
	}
	names := map[string]bool{}
	for _, m := range r.Members {
		if names[m.Name] || m.Name == "" && len(r.Members) > 1 {
			return fmt.Errorf("%w: volume %q: each volume of a point needs a name of its own", ErrInvalid, m.Name)
		}
		names[m.Name] = true
		if m.Data == nil {
			return fmt.Errorf("%w: volume %q has no source", ErrInvalid, m.Name)
		}
		if err := m.check(); err != nil {
			return err
		}
	}
	return Owner{ID: r.Owner, Notes: r.Notes}.check()
}

// isLabel accepts the names of members and owners. They are printed, so they have no control characters.
func isLabel(s string) bool {
	return len(s) <= 512 && !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}

func (m Member) check() error {
	for _, text := range []json.RawMessage{m.Claim, m.Spec} {
		if len(text) > 0 && !json.Valid(text) {
			return fmt.Errorf("%w: claim and spec of volume %q must be JSON", ErrInvalid, m.Name)
		}
	}
	return m.checkLimits()
}

func (m Member) checkLimits() error {
	for _, label := range []string{m.Name, m.Snapshot.Volume, m.Snapshot.UID} {
		if !isLabel(label) {
			return fmt.Errorf("%w: volume %.100q: use up to 512 ASCII characters without spaces", ErrInvalid, label)
		}
	}
	if m.Size == 0 || m.Size > MaxSize {
		return fmt.Errorf("%w: volume %q has %d bytes: a backup needs from 1 byte to %d TiB", ErrInvalid, m.Name, m.Size, MaxSize>>40)
	}
	if n := len(m.Claim) + len(m.Spec); n > MaxDescription {
		return fmt.Errorf("%w: claim and spec of volume %q have %d bytes: the limit is %d", ErrInvalid, m.Name, n, MaxDescription)
	}
	return nil
}

func (o Owner) check() error {
	if !isLabel(o.ID) {
		return fmt.Errorf("%w: owner %.100q: use up to 512 ASCII characters without spaces", ErrInvalid, o.ID)
	}
	size := 0
	for key, value := range o.Notes {
		size += len(key) + len(value)
	}
	if size > MaxNotes {
		return fmt.Errorf("%w: notes of %d bytes: the limit is %d", ErrInvalid, size, MaxNotes)
	}
	return nil
}
