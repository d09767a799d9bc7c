package zvol

import (
	"bytes"
	"errors"
	"math/rand"
	"testing"

	"github.com/cask-storage/cask/internal/sys/diskkey/diskkeytest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

func TestSpaceCountsWritesSinceTheReport(t *testing.T) {
	const n = 64 << 10
	s := mustOpen(t, newFake(fakeShape(16<<10), rand.New(rand.NewSource(1))))
	_, err := s.Report()
	must(t, err)
	must(t, s.Apply([]store.Op{{Kind: store.Write, Seq: 1, Extent: block.Extent{Len: n}, Data: bytes.Repeat([]byte{1}, n)}}))
	for _, when := range []string{"before", "after"} {
		if space, err := s.Space(); err != nil || space.Used < n || space.Used >= 2*n {
			t.Errorf("%s the next report: %+v, %v", when, space, err)
		}
		_, err := s.Report()
		must(t, err)
	}
}

func TestKeyChangeWithoutAnswerIsUndone(t *testing.T) {
	f := newFake(fakeShape(16<<10), rand.New(rand.NewSource(1)))
	s, a := mustOpen(t, f), diskkeytest.Ring("a")
	s.m.keyID, f.keyID = a[0].ID(), a[0].ID()
	if err := s.Rekey(diskkeytest.Ring("b")); !errors.Is(err, store.ErrKey) || f.keyID != a[0].ID() {
		t.Fatalf("without the old key: %v, and the key is %s", err, f.keyID)
	}
	f.cut = f.steps + 1
	if err := s.Rekey(diskkeytest.Ring("b", "a")); err == nil || f.keyID == a[0].ID() {
		t.Fatalf("%v, and the key is %s", err, f.keyID)
	}
	must(t, s.Rekey(a))
	if f.keyID != a[0].ID() || s.KeyID() != f.keyID {
		t.Errorf("the node has key %s, and the store reports %s", f.keyID, s.KeyID())
	}
}
