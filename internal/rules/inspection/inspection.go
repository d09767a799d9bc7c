// Package inspection is the output of cask-replica --inspect, which kubectl cask recover reads: a
// line of JSON for each extent. The two may be of different releases, so fields can only be added.
// Pure.
package inspection

import (
	"bytes"
	"encoding/json"

	"github.com/cask-storage/cask/pkg/history"
)

// KeysVariable is the default of --disk-keys. An older cask-replica ignores it, unlike a flag.
const KeysVariable = "CASK_DISK_KEYS"

// Report is what an extent has.
type Report struct {
	Extent string `json:"extent"` // VOLUME-rN
	// Error says why the extent could not be read; the other fields are then empty. With Damaged,
	// another attempt would fail too.
	Error   string `json:"error,omitempty"`
	Damaged bool   `json:"damaged,omitempty"`
	// KeyID names the key of an encrypted extent. With Error, that key is missing.
	KeyID string `json:"keyID,omitempty"`

	Size       uint64 `json:"size,omitempty"` // of the store in bytes, with the head of a copy
	RecordSize uint32 `json:"recordSize,omitempty"`
	// Mark may lack the last seconds before a crash.
	Mark       history.Seq     `json:"mark,omitempty"`
	Promised   history.Epoch   `json:"promised,omitempty"`
	History    history.History `json:"history,omitempty"`
	HasData    bool            `json:"hasData,omitempty"`
	Rebuilding bool            `json:"rebuilding,omitempty"`
	Snapshots  []Snapshot      `json:"snapshots,omitempty"`

	// Description is a replication.Description. Described is the epoch in which it was stored, or 0
	// if a release without descriptions has used the extent since.
	Description json.RawMessage `json:"description,omitempty"`
	Described   history.Epoch   `json:"described,omitempty"`

	// Copy and FileSystem come from the content. The application writes that, so a description wins.
	Copy       *Copy  `json:"copy,omitempty"`
	FileSystem string `json:"fileSystem,omitempty"` // ext4 or xfs
}

// Snapshot is a snapshot in the store.
type Snapshot struct {
	Name string      `json:"name"`
	Seq  history.Seq `json:"seq"`
}

// Copy is what the head of a clone or restored volume says.
type Copy struct {
	Size   uint64 `json:"size"` // of the source
	Copied bool   `json:"copied,omitempty"`
	Source string `json:"source,omitempty"`
}

// Parse returns the reports in a log, by extent. Other lines are ignored.
func Parse(log []byte) map[string]Report {
	reports := map[string]Report{}
	for line := range bytes.Lines(log) {
		var r Report
		if json.Unmarshal(line, &r) == nil && r.Extent != "" {
			reports[r.Extent] = r
		}
	}
	return reports
}
