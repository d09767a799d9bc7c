package replica

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// recordVersion must be raised when an older Cask would misread the record. A replica
// never opens a record with a newer version than its own. Version 2 added Lost, version
// 3 Kept. A record without them is still written as version 1.
const recordVersion = 3

// record is what a replica stores next to the content, as JSON in the store's metadata:
// its identity, its promise, and whether it counts.
type record struct {
	Version    int                    `json:"version"`
	Volume     string                 `json:"volume"`
	Replica    string                 `json:"replica"`
	Promised   history.Epoch          `json:"promised"`
	Membership replication.Membership `json:"membership"`
	History    history.History        `json:"history,omitempty"`
	// Begun is the epoch of the last Begin. The replica has acknowledged nothing in later
	// epochs. 0: not known.
	Begun history.Epoch `json:"begun,omitempty"`
	// Base is, while Rebuilding, the last operation that the replica is known to have in
	// common with the others.
	Base history.Seq `json:"base,omitempty"`
	// Copied is how many bytes a rebuild has copied. The content below it differs from
	// History at the mark only in what changed after Floor. When Exact is set, it does
	// not differ.
	Copied uint64      `json:"copied,omitempty"`
	Floor  history.Seq `json:"floor,omitempty"`
	Exact  bool        `json:"exact,omitempty"`
	// Kept is set while Rebuilding when the store keeps the state before the rebuild
	// (keep.go). KeptBase is the lowest Base since then.
	Kept     bool        `json:"kept,omitempty"`
	KeptBase history.Seq `json:"keptBase,omitempty"`
	// Horizon is the operation after which the store knows every change (horizon.go).
	// Releases up to v0.2.0 remove it whenever they open the store.
	Horizon history.Seq `json:"horizon"`
	// Described is the epoch in which the description of the volume was last stored. Releases
	// without descriptions remove it whenever they open the store.
	Described history.Epoch `json:"described,omitempty"`
	// Running is set while a process has the store open. If it is set at the start, the
	// last process has crashed.
	Running bool `json:"running,omitempty"`
	// Suspect is set after a crash, until the next Begin.
	Suspect bool `json:"suspect,omitempty"`
	// Lost has the extents whose content is lost although the store can read them
	// (damage.go).
	Lost block.Set `json:"lost,omitempty"`
	// LostIn is the same for snapshots.
	LostIn []lostIn `json:"lostIn,omitempty"`
}

func (r record) marshal() ([]byte, error) {
	r.Version = 1
	if len(r.Lost) > 0 || len(r.LostIn) > 0 {
		r.Version = 2
	}
	if r.Kept {
		r.Version = recordVersion
	}
	b, err := json.Marshal(r)
	if err == nil && len(b) > store.MaxMeta {
		err = fmt.Errorf("record of replica %s is %d bytes, at most %d", r.Replica, len(b), store.MaxMeta)
	}
	return b, err
}

// errForeign is the class of a record that belongs to another replica, or is too new.
var errForeign = errors.New("extent belongs to another replica or a newer release")

func unmarshalRecord(b []byte, id Identity) (record, error) {
	r := record{Horizon: noHorizon}
	if err := json.Unmarshal(b, &r); err != nil {
		return r, fmt.Errorf("record of replica %s of volume %s: %w: %w", id.Replica, id.Volume, err, store.ErrCorrupt)
	}
	switch {
	case r.Version > recordVersion:
		return r, fmt.Errorf("extent was written by a newer Cask (record version %d, this one reads up to %d); upgrade first: %w", r.Version, recordVersion, errForeign)
	case r.Volume != id.Volume || r.Replica != id.Replica:
		return r, fmt.Errorf("extent holds replica %s of volume %s, not %s of %s; put the right extent in place: %w",
			r.Replica, r.Volume, id.Replica, id.Volume, errForeign)
	case len(r.History) > 0 && !r.History.Valid(), r.Membership > replication.Rebuilding, r.Membership == replication.Blank:
		return r, fmt.Errorf("record of replica %s of volume %s is invalid: %w", id.Replica, id.Volume, store.ErrCorrupt)
	case len(r.Lost) > maxLost, len(r.LostIn) > maxLost, slices.ContainsFunc(r.Lost, func(e block.Extent) bool { return e.End() < e.Off }):
		return r, fmt.Errorf("record of replica %s of volume %s has an invalid list of lost extents: %w", id.Replica, id.Volume, store.ErrCorrupt)
	}
	r.Lost = block.SetOf(r.Lost...)
	return r, nil
}
