package replicad

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/pkg/store"
)

const (
	keyPollInterval = 10 * time.Second
	// headerCheckInterval: a scrub does not read the headers.
	headerCheckInterval = time.Hour
)

// DiskKeys lists files or directories with the keys of encryption at rest, separated by colons.
// Empty: new extents are not encrypted.
type DiskKeys string

// Load returns all keys that can be read, and why others cannot. The error is of class store.ErrKey.
func (k DiskKeys) Load() (all diskkey.Ring, err error) {
	for _, path := range filepath.SplitList(string(k)) {
		ring, unusable := diskkey.Load(path)
		all, err = append(all, ring...), errors.Join(err, unusable)
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", store.ErrKey, err)
	}
	return all, err
}

// AdviseOnKey adds the next step to the error of an open that lacked a key. unusable is Load's error.
func AdviseOnKey(err, unusable error) error {
	if !errors.Is(err, store.ErrKey) {
		return err
	}
	return errors.Join(fmt.Errorf("%w; add that key to the volume's Secret, or to --disk-keys", err), unusable)
}

// Rekeyer is an encrypted store.
type Rekeyer interface {
	KeyID() string
	Rekey(diskkey.Ring) error
}

// Follow keeps the store's key the current one, until ctx ends or the store is closed.
func (k DiskKeys) Follow(ctx context.Context, s Rekeyer, log *slog.Logger) {
	var applied []string // IDs
	var checked time.Time
	failing := false
	for {
		ring, err := k.Load()
		if err == nil && (!slices.Equal(ring.IDs(), applied) || time.Since(checked) >= headerCheckInterval) {
			if err = rekey(s, ring, log); err == nil {
				applied, checked = ring.IDs(), time.Now()
			}
		}
		switch {
		case errors.Is(err, store.ErrClosed):
			return
		case err != nil && !failing:
			applied = nil // the headers may differ now
			log.Warn("the extent keeps its key; the replica needs it when it restarts", "key", s.KeyID(), "err", err)
		}
		failing = err != nil
		select {
		case <-ctx.Done():
			return
		case <-time.After(keyPollInterval):
		}
	}
}

func rekey(s Rekeyer, ring diskkey.Ring, log *slog.Logger) error {
	before := s.KeyID()
	err := s.Rekey(ring)
	if now := s.KeyID(); now != before {
		log.Info("the key of the extent has changed", "from", before, "to", now)
	}
	return err
}
