//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"fmt"
	"strings"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

// Lost implements store.Recoverer. It returns the ranges lost during log replay.
func (s *Store) Lost() (block.Set, error) {
	if err := s.enter("ranges lost during log replay"); err != nil {
		return nil, err
	}
	defer s.leave()
	text := new([C.CASK_LOST_BYTES]C.char)
	if e := s.callGuarded(func() C.int { return C.cask_lost(s.vol, &text[0]) }); e != 0 {
		return nil, s.newCallError("read ranges lost during log replay in", e)
	}
	var lost block.Set
	for _, word := range strings.Fields(C.GoString(&text[0])) {
		var e block.Extent
		if _, err := fmt.Sscanf(word, "%d+%d", &e.Off, &e.Len); err != nil {
			return nil, fmt.Errorf("extent %s: ranges lost during log replay, %q: %w: %w", s.opt.Path, word, err, store.ErrFormat)
		}
		lost = lost.With(e)
	}
	return lost, nil
}

// ForgetLost implements store.Recoverer.
func (s *Store) ForgetLost() error {
	if err := s.enterChange("forget ranges lost during log replay"); err != nil {
		return err
	}
	defer s.leave()
	return s.newCallError("forget ranges lost during log replay in", s.callGuarded(func() C.int { return C.cask_forget_lost(s.vol) }))
}

var _ store.Recoverer = (*Store)(nil)
