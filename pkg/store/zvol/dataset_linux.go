package zvol

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

// The properties that mark the datasets and snapshots of a volume.
const (
	propState = "cask:volume" // of the volume's dataset
	propKey   = "cask:key"    // likewise: the ID of its key
	propID    = "cask:id"     // of a snapshot
	propSeq   = "cask:seq"
	making    = "making"
	ready     = "ready"
	unset     = "-"
)

// The zvols in the dataset of a volume.
const (
	volName = "vol"
	logName = "log"
)

// Dataset is the privileged side of one volume. It does not trust its client, who can reach
// nothing outside the dataset.
type Dataset struct {
	Node    Node
	Name    string
	MaxSize uint64 // of the volume, in bytes; 0: any
}

// snapshotName has nothing that zfs reads as a list, a range or another dataset.
var snapshotName = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,62}$`)

func (d Dataset) checkRequest(r request) error {
	valid := true
	switch r.Op {
	case opOpen:
		valid = r.Name == volName || r.Name == logName
	case opSnapshot, opOpenSnapshot, opDestroy:
		valid = snapshotName.MatchString(r.Name)
	case opRename:
		valid = snapshotName.MatchString(r.Name) && snapshotName.MatchString(r.To)
	}
	if !valid {
		return fmt.Errorf("%s: %.80q or %.80q is not a valid name: %w", r.Op, r.Name, r.To, block.ErrRange)
	}
	if d.MaxSize != 0 && r.Size > d.MaxSize {
		return fmt.Errorf("%d bytes are wanted, and the extent has %d: %w", r.Size, d.MaxSize, store.ErrNoSpace)
	}
	return nil
}

func (d Dataset) perform(ctx context.Context, r request) (a answer, err error) {
	if err := d.checkRequest(r); err != nil {
		return a, err
	}
	vol := d.Name + "/" + volName
	snapshot := vol + "@" + r.Name
	switch r.Op {
	case opCreate:
		err = d.create(ctx, r)
	case opUnlock:
		a.KeyID, err = d.unlock(r.Keys)
	case opOpen:
		a.device, err = d.openZvol(ctx, r.Name, r.ReadOnly)
	case opOpenSnapshot:
		a.device, err = d.Node.openDevice(ctx, snapshot, readOnly)
	case opSnapshot:
		_, err = d.Node.run("snapshot", "-o", fmt.Sprint(propID, "=", r.ID), "-o", fmt.Sprint(propSeq, "=", r.Seq), snapshot)
	case opSnapshots:
		a.Snapshots, err = d.listSnapshots()
	case opRename:
		err = d.Node.insist(ctx, "rename", snapshot, vol+"@"+r.To)
	case opDestroy:
		err = d.Node.insist(ctx, "destroy", snapshot)
	case opResize:
		_, err = d.Node.run("set", fmt.Sprint("volsize=", r.Size), vol)
	case opChangeKey:
		err = d.changeKey(r.Keys)
	case opUsage:
		a.Usage, err = d.readUsage()
	case opSyncIfScarce:
		err = d.syncIfScarce()
	default:
		err = fmt.Errorf("operation %.40q is not known; upgrade the IO container: %w", r.Op, store.ErrFormat)
	}
	return a, err
}

// checkWhole says why a volume cannot be opened. It returns what the dataset says about its key.
func (d Dataset) checkWhole() (key keyState, err error) {
	rows, err := d.Node.run("list", "-Hp", "-d", "1", "-t", "filesystem,volume", "-o", "name,sync,"+propState+","+propKey+",keystatus", d.Name)
	if err != nil {
		if _, why := d.readState(); errors.Is(why, store.ErrNotFound) {
			err = why
		}
		return key, err
	}
	for _, row := range rows {
		switch {
		case row[0] == d.Name && row[2] == making:
			return key, fmt.Errorf("the creation of %s was interrupted: %w", d.Name, store.ErrNotFound)
		case row[0] == d.Name && row[2] != ready:
			return key, fmt.Errorf("%s of %s is %q, not %q; if it is a copy of a volume, send it with its properties: %w", propState, d.Name, row[2], ready, store.ErrFormat)
		case row[1] != "standard":
			return key, fmt.Errorf("%s has sync=%s, which takes the order of log and content away: zfs set sync=standard %s: %w", row[0], row[1], row[0], store.ErrFormat)
		case row[0] == d.Name:
			key = keyState{id: row[3], loaded: row[4] != "unavailable"}
		}
	}
	return key, nil
}

func (d Dataset) listSnapshots() (out []listedSnapshot, err error) {
	rows, err := d.Node.run("list", "-Hp", "-d", "1", "-t", "snapshot", "-o", "name,"+propID+","+propSeq, d.Name+"/"+volName)
	for _, row := range rows {
		_, name, _ := strings.Cut(row[0], "@")
		if id := parseNumber(row[1]); id != 0 { // others are not the store's
			out = append(out, listedSnapshot{Name: name, ID: id, Seq: parseNumber(row[2])})
		}
	}
	return out, err
}

func (d Dataset) readUsage() (u usage, err error) {
	rows, err := d.Node.run("list", "-Hp", "-o", "name,used,available,logicalreferenced,referenced", d.Name, d.Name+"/"+volName)
	for _, row := range rows {
		if row[0] == d.Name {
			u.Used, u.Available = parseNumber(row[1]), parseNumber(row[2])
		} else {
			u.Data, u.Stored = parseNumber(row[3]), parseNumber(row[4])
		}
	}
	return u, err
}

// scarceBelow is twice the most that ZFS keeps unwritten by default, in bytes.
const scarceBelow = 8 << 30

func (d Dataset) syncIfScarce() error {
	u, err := d.readUsage()
	if err == nil && u.Available < scarceBelow {
		_, err = d.Node.run("set", propState+"="+ready, d.Name) // it returns when its TXG is synced
	}
	return err
}

// parseNumber returns 0 for a property that is not set.
func parseNumber(s string) uint64 {
	n, _ := strconv.ParseUint(s, 10, 64)
	return n
}
