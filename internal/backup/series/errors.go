package series

import (
	"errors"
	"fmt"

	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
	"github.com/cask-storage/cask/pkg/block"
)

// The classes of errors, for errors.Is.
var (
	ErrNoSeries = errors.New("the series does not exist")
	ErrNoPoint  = errors.New("the backup does not exist") // also a member that a point lacks
	ErrKey      = errors.New("no key fits")
	ErrInvalid  = errors.New("invalid request")
	ErrVersion  = errors.New("a newer release of Cask wrote the series")
	// ErrDamaged means that stored data is missing or corrupt.
	ErrDamaged = pack.ErrDamaged
	// ErrConflict means that another writer was faster. Nothing has changed, and the call can be repeated.
	ErrConflict = errors.New("another writer has changed the series")
	// ErrSuperseded means that the series has another owner. Repeating the call does not help.
	ErrSuperseded = errors.New("the series has another owner")
	// ErrReleased refuses a write of an owner that has released the series.
	ErrReleased = errors.New("the series is released")
	// ErrNotReleased refuses a takeover that is not forced.
	ErrNotReleased = errors.New("the owner has not released the series")
)

// MediumError names the bytes of a read that the backup cannot provide. It is a [block.ErrMedium] and an [ErrDamaged].
type MediumError struct {
	Ranges block.Set
	Cause  error // of one of the ranges
}

func (e *MediumError) Error() string {
	return fmt.Sprintf("%v: the backup lacks %d bytes, first at %v: %v", block.ErrMedium, e.Ranges.Bytes(), e.Ranges[:min(1, len(e.Ranges))], e.Cause)
}

// Unwrap returns the classes of the error.
func (e *MediumError) Unwrap() []error { return []error{block.ErrMedium, ErrDamaged} }
