package luks

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cask-storage/cask/internal/sys/diskkey/diskkeytest"
	"github.com/cask-storage/cask/pkg/store"
)

var errPowerLoss = errors.New("the power is off")

// disk has a volatile cache, and loses power at a call.
type disk struct {
	cached, stable [2][]byte
	calls, failAt  int // writes and flushes; 0: it does not fail
	unreadable     [2]bool
}

func newDisk(t *testing.T, key string) (*disk, Unlocked) {
	d := &disk{}
	u, err := Create(d, diskkeytest.Ring(key)[0])
	if err != nil {
		t.Fatal(err)
	}
	d.calls = 0
	return d, u
}

func (d *disk) ReadHeader(i int, b []byte) error {
	if d.unreadable[i] {
		return store.ErrIO
	}
	copy(b, d.cached[i])
	return nil
}

func (d *disk) count() error {
	if d.calls++; d.calls == d.failAt {
		return errPowerLoss
	}
	return nil
}

func (d *disk) WriteHeader(i int, b []byte) error {
	d.cached[i] = slices.Clone(b)
	return d.count()
}

func (d *disk) Flush() error {
	err := d.count()
	if err == nil {
		d.stable = d.cached
	}
	return err
}

// losePower tears each header that was not flushed.
func (d *disk) losePower() {
	for i, b := range d.cached {
		d.cached[i] = slices.Concat(b[:Size/2], d.stable[i][Size/2:])
	}
	d.stable = d.cached
}

// damage changes a byte of a header that is stable.
func (d *disk) damage(i int, offsets ...int) {
	d.cached[i] = slices.Clone(d.cached[i])
	for _, off := range offsets {
		d.cached[i][off]++
	}
	d.stable = d.cached
}

const inKeyslot = Size / 3

func TestCryptsetupOpensHeader(t *testing.T) {
	d, u := newDisk(t, "a")
	if got := diskkeytest.DataKey(t, d.stable[0], diskkeytest.Ring("a")[0]); !bytes.Equal(got, u.DataKey) {
		t.Errorf("cryptsetup has found the data key %x, want %x", got, u.DataKey)
	}
}

// A key change is killed, and the next one loses power, at each pair of steps. A header may be
// damaged before.
func TestInterruptedKeyChange(t *testing.T) {
	ring := diskkeytest.Ring("new", "old")
	whole, created := newDisk(t, "old")
	pairs := [][2]int{{2, 2}, {4, 1}, {1, 2}, {2, 1}, {3, 2}, {4, 4}, {5, 1}}
	if testing.Short() {
		pairs = pairs[:2]
	}
	for damaged := -1; damaged < 2; damaged++ {
		for _, steps := range pairs {
			t.Run(fmt.Sprint(damaged, steps), func(t *testing.T) {
				t.Parallel()
				d, u := new(*whole), created
				if damaged >= 0 {
					d.damage(damaged, inKeyslot)
				}
				for i, step := range steps {
					d.calls, d.failAt = 0, step
					err := Wrap(d, u, ring)
					if err != nil && !errors.Is(err, errPowerLoss) {
						t.Fatal(err)
					}
					if i == 1 {
						d.losePower()
					}
					if u, err = Unlock(d, ring); err != nil || !bytes.Equal(u.DataKey, created.DataKey) {
						t.Fatalf("after interruption %d: %v", i, err)
					}
				}
				d.failAt = 0
				if err := Wrap(d, u, ring); err != nil {
					t.Fatal(err)
				}
				d.losePower()
				for _, o := range openHeaders(d, ring[:1]) {
					if o.err != nil {
						t.Errorf("after the change: %v", o.err)
					}
				}
			})
		}
	}
}

func TestUnlockTellsKeysFromDamage(t *testing.T) {
	const inJSON = binarySize + 10
	whole, _ := newDisk(t, "a")
	for name, c := range map[string]struct {
		change func(*disk)
		keys   []string
		want   error
	}{
		"no key":               {func(*disk) {}, nil, store.ErrKey},
		"another key":          {func(*disk) {}, []string{"b"}, store.ErrKey},
		"a previous key":       {func(*disk) {}, []string{"b", "a"}, nil},
		"one keyslot":          {func(d *disk) { d.damage(0, inKeyslot) }, []string{"a"}, nil},
		"both keyslots":        {func(d *disk) { d.damage(0, inKeyslot); d.damage(1, inKeyslot) }, []string{"a"}, ErrDamaged},
		"three of four JSON":   {func(d *disk) { d.damage(0, inJSON, metadataSize+inJSON); d.damage(1, inJSON) }, []string{"a"}, nil},
		"damage and no key":    {func(d *disk) { d.damage(0, inJSON, metadataSize+inJSON) }, nil, store.ErrKey},
		"one unreadable":       {func(d *disk) { d.unreadable[0] = true }, []string{"a"}, nil},
		"unreadable, damaged":  {func(d *disk) { d.unreadable[1] = true; d.damage(0, inKeyslot) }, []string{"a"}, store.ErrIO},
		"unreadable, no key":   {func(d *disk) { d.unreadable[0] = true }, nil, store.ErrKey},
		"it was not encrypted": {func(d *disk) { d.cached = [2][]byte{} }, []string{"a"}, ErrNoHeader},
	} {
		d := new(*whole)
		c.change(d)
		if _, err := Unlock(d, diskkeytest.Ring(c.keys...)); !errors.Is(err, c.want) || d.calls > 0 {
			t.Errorf("%s: %v after %d changes, want %v", name, err, d.calls, c.want)
		}
	}
}

func TestWrapNeedsTheOldKey(t *testing.T) {
	d, u := newDisk(t, "a")
	if err := Wrap(d, u, diskkeytest.Ring("b")); !errors.Is(err, store.ErrKey) || d.calls > 0 {
		t.Errorf("%v after %d changes", err, d.calls)
	}
}

// FuzzParse has any JSON under a right checksum.
func FuzzParse(f *testing.F) {
	key := diskkeytest.Ring("a")[0]
	whole, err := Format(NewDataKey(), key)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(bytes.TrimRight(whole[binarySize:metadataSize], "\x00"))
	f.Add([]byte(`{"keyslots":{"0":{"kdf":{"iterations":4000000000}}}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		b := slices.Clone(whole)
		clear(b[binarySize:metadataSize])
		copy(b[binarySize:metadataSize], text)
		copy(b[checksumAt:], checksum(b[:metadataSize]))
		h, err := Parse(b)
		if err == nil {
			_, err = h.Unlock(key)
		}
		if err != nil && !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrDamaged) {
			t.Error(err)
		}
	})
}
