package zvol

import (
	"bytes"
	"math/rand"
	"testing"

	"github.com/cask-storage/cask/pkg/store"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func viewOf(t *testing.T, f *fake) store.View {
	t.Helper()
	v, err := readView(machine{vol: &fakeDevice{f: f, n: volDisk}, log: &fakeDevice{f: f, n: logDisk}, node: f})
	must(t, err)
	return v
}

func TestDescriptionIsOldOrNewAfterPowerLoss(t *testing.T) {
	for seed := range int64(60) {
		rng := rand.New(rand.NewSource(seed))
		f := newFake(fakeShape(16<<10), rng)
		s := mustOpen(t, f)
		must(t, s.Apply([]store.Op{{Kind: store.Snapshot, Seq: 7, Name: "a"}}))
		must(t, s.SetMeta([]byte("record")))
		f.cut = f.steps + 1 + rng.Intn(8)
		var stable, next []byte
		for i := byte(1); ; i++ {
			next = bytes.Repeat([]byte{i}, 1+rng.Intn(store.MaxDescription))
			if s.SetDescription(next) != nil {
				break
			}
			stable = next
		}
		after := f.crash(rng)
		v := viewOf(t, after)
		if !bytes.Equal(v.Description, stable) && !bytes.Equal(v.Description, next) {
			t.Fatalf("seed %d: %d bytes, want %d or %d", seed, len(v.Description), len(stable), len(next))
		}
		if v.Mark != 7 || string(v.Meta) != "record" || len(v.Snapshots) != 1 || after.steps != 0 {
			t.Fatalf("seed %d: mark %d, record %q, snapshots %v, %d changes", seed, v.Mark, v.Meta, v.Snapshots, after.steps)
		}
	}
}
