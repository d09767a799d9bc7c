package zvol

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/pkg/store"
)

// usage is the space of a volume, in bytes.
type usage struct {
	Used      uint64 `json:"used"` // with log and snapshots
	Available uint64 `json:"available"`
	Data      uint64 `json:"data"`   // of vol, before compression
	Stored    uint64 `json:"stored"` // and after it
}

// facts has what a store last learned from its node.
type facts struct {
	usage   atomic.Pointer[usage]
	written atomic.Uint64 // bytes, since usage was read

	rekeying sync.Mutex
	keyID    atomic.Pointer[string] // nil: that of the machine
	unsure   bool                   // a key change has failed, and may have happened; guarded by rekeying
}

// Report implements store.Reporter.
func (s *Store) Report() (store.Report, error) {
	written := s.facts.written.Load()
	u, err := s.m.upkeep.Usage()
	if err != nil {
		return store.Report{}, fmt.Errorf("volume %s: %w", s.name, err)
	}
	s.facts.usage.Store(&u)
	s.facts.written.Add(-written)
	return store.Report{KeyID: s.KeyID(), Data: u.Data, Compressed: u.Data - min(u.Data, u.Stored)}, nil
}

// Space implements store.Sized. All that was written since the last Report counts as used.
func (s *Store) Space() (store.Space, error) {
	size := s.Info().Size
	u := s.facts.usage.Load()
	if u == nil {
		u = &usage{Used: size, Available: size}
	}
	used := u.Used + min(s.facts.written.Load(), size)
	return store.Space{Used: used, Size: used + u.Available}, nil
}

// KeyID returns the ID of the key that the volume needs, or "" if it is not encrypted.
func (s *Store) KeyID() string {
	if id := s.facts.keyID.Load(); id != nil {
		return *id
	}
	return s.m.keyID
}

// Rekey makes the first of keys the one that the volume needs. No data is rewritten. Unless keys
// have the volume's key, it changes nothing. It does not encrypt a volume.
func (s *Store) Rekey(keys diskkey.Ring) error {
	if err := s.enter("key change"); err != nil {
		return err
	}
	defer s.leave()
	s.facts.rekeying.Lock()
	defer s.facts.rekeying.Unlock()
	id := s.KeyID()
	if id == "" {
		return nil
	}
	if _, ok := keys.Find(id); !ok {
		return fmt.Errorf("volume %s: %w", s.name, store.KeyError{ID: id})
	}
	if keys[0].ID() == id && !s.facts.unsure {
		return nil
	}
	err := s.m.upkeep.ChangeKey(keys[0])
	if s.facts.unsure = err != nil; err != nil {
		return fmt.Errorf("volume %s: %w", s.name, err)
	}
	s.facts.keyID.Store(new(keys[0].ID()))
	return nil
}

var (
	_ store.Reporter = (*Store)(nil)
	_ store.Sized    = (*Store)(nil)
)
