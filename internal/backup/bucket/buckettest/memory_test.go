package buckettest

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cask-storage/cask/internal/backup/bucket"
)

func TestConformance(t *testing.T) {
	for _, options := range []Options{{}, {Locking: true, PageSize: 2}} {
		t.Run(fmt.Sprint("locking=", options.Locking), Suite{
			Open:    func(*testing.T) bucket.Bucket { return NewMemory(options) },
			Locking: options.Locking,
		}.Run)
	}
}

func TestEffectsOfFaults(t *testing.T) {
	m := NewMemory(Options{})
	effects := map[string]Effect{"dropped": Dropped, "lost": AnswerLost, "delayed": Delayed}
	m.SetFaults(func(c Call) Fault { return Fault{bucket.ErrUnavailable, effects[c.Key]} })
	for key := range effects {
		if err := m.Put(t.Context(), key, nil, ifAbsent); !errors.Is(err, bucket.ErrUnavailable) {
			t.Errorf("%s: %v", key, err)
		}
	}
	before := m.Keys()
	m.Deliver()
	if after := m.Keys(); !slices.Equal(before, []string{"lost"}) || !slices.Equal(after, []string{"delayed", "lost"}) {
		t.Errorf("got %q, and after the delivery %q", before, after)
	}
}
