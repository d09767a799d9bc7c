package luks

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/pkg/store"
)

// Disk has two headers for one data key. One bad sector would otherwise lose all data, and a
// header cannot be replaced atomically.
type Disk interface {
	// ReadHeader fills b, which has Size bytes, from header 0 or 1.
	ReadHeader(i int, b []byte) error
	WriteHeader(i int, b []byte) error
	// Flush always fails after a failure: a cache may have headers that the disk lacks.
	Flush() error
}

// Unlocked is a disk's data key.
type Unlocked struct {
	DataKey []byte
	KeyID   string // of the key that the disk needs; while the headers differ, the older one
}

// opened is the result of opening one header.
type opened struct {
	Unlocked
	err error
}

func openHeaders(d Disk, ring diskkey.Ring) (both [2]opened) {
	var raw [2][Size]byte
	for i := range both {
		both[i].err = d.ReadHeader(i, raw[i][:])
		switch {
		case both[i].err != nil:
		case i == 1 && raw[0] == raw[1] && both[0].err == nil:
			both[1] = both[0]
		default:
			both[i].Unlocked, both[i].err = openHeader(raw[i][:], ring)
		}
	}
	return both
}

func openHeader(raw []byte, ring diskkey.Ring) (u Unlocked, err error) {
	h, err := Parse(raw)
	if err != nil {
		return u, err
	}
	key, ok := ring.Find(h.KeyID)
	if !ok {
		return u, store.KeyError{ID: h.KeyID}
	}
	u.KeyID = h.KeyID
	u.DataKey, err = h.Unlock(key)
	return u, err
}

// Unlock opens a disk with any key of the ring, and writes nothing. It returns ErrDamaged or
// ErrNoHeader only if neither another key nor another try can help.
func Unlock(d Disk, ring diskkey.Ring) (Unlocked, error) {
	both := openHeaders(d, ring)
	best := slices.MinFunc(both[:], func(a, b opened) int { return a.rank(ring) - b.rank(ring) })
	return best.Unlocked, best.err
}

// rank orders the results by how much they say about the disk.
func (o opened) rank(ring diskkey.Ring) int {
	switch {
	case o.err == nil && o.KeyID != ring[0].ID():
		return 0
	case o.err == nil:
		return 1
	case errors.Is(o.err, store.ErrKey):
		return 2
	case errors.Is(o.err, ErrNoHeader):
		return 5
	case errors.Is(o.err, ErrDamaged):
		return 4
	}
	return 3
}

// Wrap makes both headers wrap the data key with the ring's current key, and repairs them. Unless
// the ring has the disk's key, it changes nothing: the current key could be a mistake.
//
// At any time one header opens with a key of the ring, if one did before: a header that does not
// open is written first, and each write begins when the other header is stable.
func Wrap(d Disk, u Unlocked, ring diskkey.Ring) error {
	if _, ok := ring.Find(u.KeyID); !ok {
		return store.KeyError{ID: u.KeyID}
	}
	var order []int
	for i, o := range openHeaders(d, ring) {
		switch {
		case o.err != nil:
			order = slices.Insert(order, 0, i)
		case !slices.Equal(o.DataKey, u.DataKey):
			return fmt.Errorf("header %d is that of other data: %w", i, store.ErrFormat)
		case o.KeyID != ring[0].ID():
			order = append(order, i)
		}
	}
	if order == nil {
		return d.Flush() // a killed process may have written the last one
	}
	return writeHeaders(d, u.DataKey, ring[0], order...)
}

// Create gives a disk without data a new data key.
func Create(d Disk, key diskkey.Key) (Unlocked, error) {
	u := Unlocked{NewDataKey(), key.ID()}
	return u, writeHeaders(d, u.DataKey, key, 0, 1)
}

func writeHeaders(d Disk, dataKey []byte, key diskkey.Key, order ...int) error {
	header, err := Format(dataKey, key)
	if err != nil {
		return err
	}
	for _, i := range order {
		if err := d.Flush(); err != nil {
			return err
		}
		if err := d.WriteHeader(i, header); err != nil {
			return fmt.Errorf("write header %d: %w", i, err)
		}
	}
	return d.Flush()
}
