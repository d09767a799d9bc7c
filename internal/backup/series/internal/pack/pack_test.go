package pack

import (
	"bytes"
	"errors"
	"testing"

	"filippo.io/age"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
)

// FuzzRead changes a pack and the reference to its frame. The result is that frame, or damage.
func FuzzRead(f *testing.F) {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		f.Fatal(err)
	}
	frame := []byte("the frame")
	f.Add([]byte{}, uint16(0), uint32(0), uint32(0))
	f.Add([]byte{0xff}, uint16(8), uint32(0), uint32(0))
	f.Add([]byte("-> X"), uint16(70), uint32(0), uint32(0))
	f.Add([]byte{}, uint16(0), uint32(1<<31), uint32(1<<31))
	f.Fuzz(func(t *testing.T, patch []byte, at uint16, offset, length uint32) {
		b := buckettest.NewMemory(buckettest.Options{})
		place := Place{Bucket: b, Prefix: "parts/"}
		w := Writer{Place: place, Recipients: []age.Recipient{key.Recipient()}, Size: 1 << 10, Options: func() bucket.PutOptions { return bucket.PutOptions{} }}
		ref, err := w.Add(t.Context(), frame)
		if err := errors.Join(err, w.Flush(t.Context())); err != nil {
			t.Fatal(err)
		}
		changed, name := false, place.Keys(ref.Object)[0]
		b.Damage(name, func(data []byte) []byte {
			start := min(int(at), len(data))
			patched := append(append(bytes.Clone(data[:start]), patch...), data[min(start+len(patch), len(data)):]...)
			changed = !bytes.Equal(patched, data)
			return patched
		})
		if _, err := place.Check(t.Context(), ref.Object, name); errors.Is(err, ErrDamaged) != changed {
			t.Fatalf("changed: %v, but %v", changed, err)
		}
		got, err := NewReader(place, []age.Identity{key}, 1<<20).Read(t.Context(), Ref{ref.Object, ref.Offset + offset, ref.Length + length})
		mayFail := changed || offset != 0 || length != 0
		if !bytes.Equal(got, frame) && (!mayFail || !errors.Is(err, ErrDamaged)) {
			t.Fatalf("%q, %v", got, err)
		}
	})
}
