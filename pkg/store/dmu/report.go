//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import "github.com/cask-storage/cask/pkg/store"

func (s *Store) deduplicates() bool { return C.cask_deduplicates(s.vol) != 0 }

// Report implements store.Reporter. It lacks the writes of the last seconds.
func (s *Store) Report() (store.Report, error) {
	if err := s.enter("report"); err != nil {
		return store.Report{}, err
	}
	defer s.leave()
	var saved C.cask_saved
	C.cask_savings(s.vol, &saved)
	return store.Report{KeyID: s.KeyID(), Data: uint64(saved.data), Compressed: uint64(saved.data - min(saved.data, saved.stored)),
		Deduplicated: uint64(saved.deduplicated), TableFull: bool(saved.table_full)}, nil
}

var _ store.Reporter = (*Store)(nil)
