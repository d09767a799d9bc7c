//go:build caskzfs

package dmu_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// TestDescription replaces descriptions by longer and shorter ones. They are no change of the content.
func TestDescription(t *testing.T) {
	o := dmu.Options{Path: filepath.Join(t.TempDir(), "extent"), Pool: "described", Size: 1 << 20}
	if err := errors.Join(os.WriteFile(o.Path, nil, 0o600), os.Truncate(o.Path, int64(store.ExtentSize(o.Size)))); err != nil {
		t.Fatal(err)
	}
	open := dmu.Create
	for i, size := range []int{store.MaxDescription, 10, 40 << 10} {
		s, err := open(o)
		if err != nil {
			t.Fatal(err)
		}
		open = dmu.Open
		want := bytes.Repeat([]byte{byte('a' + i)}, size)
		err = s.SetDescription(want)
		if tooLong := s.SetDescription(make([]byte, store.MaxDescription+1)); !errors.Is(tooLong, block.ErrRange) {
			t.Errorf("one that is too long: %v", tooLong)
		}
		err = errors.Join(err, s.SetMeta([]byte("record")))
		changed, listErr := s.Changed(0)
		err = errors.Join(err, listErr, s.Close(), dmu.Inspect(o, func(v store.View) error {
			if !bytes.Equal(v.Description, want) || string(v.Meta) != "record" || len(changed) > 0 {
				t.Errorf("%d bytes came back as %d; record %q; changed %v", size, len(v.Description), v.Meta, changed)
			}
			return nil
		}))
		if err != nil {
			t.Fatal(err)
		}
	}
}
