package target

import (
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/volume"
)

// scrubRequest asks the replicas for a scrub. Request and answer ride on the core's pings, which
// repeat, so a lost connection needs no handling. Only the loop uses it.
type scrubRequest struct {
	asked bool
	done  map[quorum.ReplicaID]bool
}

func (s *scrubRequest) ask(asked bool) {
	if asked != s.asked {
		s.asked, s.done = asked, map[quorum.ReplicaID]bool{}
	}
}

// mark adds the request to a Ping.
func (s *scrubRequest) mark(m *replication.Message) {
	if s.asked && m.Type == replication.Ping {
		m.Flags |= replication.FlagScrub
	}
}

// hear notes the answer in a Pong.
func (s *scrubRequest) hear(from quorum.ReplicaID, typ replication.Type, flags uint8) {
	if s.asked && typ == replication.Pong {
		s.done[from] = flags&replication.FlagScrub != 0
	}
}

// ended reports whether all voters have done as asked.
func (s *scrubRequest) ended(replicas []volume.ReplicaStatus) bool {
	for _, r := range replicas {
		if r.Voter && !s.done[r.ID] {
			return false
		}
	}
	return s.asked && len(s.done) > 0
}
