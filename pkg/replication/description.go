package replication

import (
	"encoding/json"
	"fmt"

	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/quorum"
)

// DescriptionVersion must be raised when an older Cask would misread a Description.
const DescriptionVersion = 1

// Description is the data of a Describe, as JSON. A replica stores it without reading it, so that
// the volume can be recovered from the extents alone. It has no keys.
type Description struct {
	Version int `json:"version"`
	// Epoch and Revision order the descriptions of one history.
	Epoch    history.Epoch `json:"epoch"`
	Revision uint64        `json:"revision"`

	// Voters, Level, Zones and Zone are those of the volume's record.
	Voters []quorum.ReplicaID          `json:"voters"`
	Level  quorum.Level                `json:"level,omitempty"`
	Zones  map[quorum.ReplicaID]string `json:"zones,omitempty"`
	Zone   string                      `json:"zone,omitempty"`
	// Joining are the replicas that vote once they are in sync. They may have done so by now.
	Joining []quorum.ReplicaID `json:"joining,omitempty"`
	// MinVoters is the lowest number of voters that failures can leave.
	MinVoters int `json:"minVoters,omitempty"`

	// Volume is what the cluster knows about the volume.
	Volume json.RawMessage `json:"volume"`
}

// Quorum is the quorum system that was in effect.
func (d *Description) Quorum() quorum.Config {
	return quorum.Config{Level: d.Level, Voters: d.Voters, Zones: d.Zones, Zone: d.Zone}
}

// ParseDescription reads what a replica has stored.
func ParseDescription(b []byte) (*Description, error) {
	var d Description
	if err := json.Unmarshal(b, &d); err != nil {
		return nil, fmt.Errorf("the description of the volume is not valid: %w", err)
	}
	if d.Version != DescriptionVersion {
		return nil, fmt.Errorf("the description of the volume has version %d, and this release reads %d; use the release that wrote it", d.Version, DescriptionVersion)
	}
	return &d, nil
}
