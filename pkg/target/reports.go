package target

import (
	"encoding/json"
	"maps"
	"time"

	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

const reportInterval = volume.Time(30 * time.Second)

// storeReports asks the replicas how they keep their content. Like a scrubRequest it rides on
// pings. Only the loop uses it.
type storeReports struct {
	heard map[quorum.ReplicaID]volume.Time
	last  map[quorum.ReplicaID]store.Report // a Status shares it, so it is replaced, not changed
}

// flags returns those of a Ping, which ask for a report if the last one is old.
func (s *storeReports) flags(now volume.Time, to quorum.ReplicaID) uint8 {
	if heard, ok := s.heard[to]; ok && now-heard < reportInterval {
		return 0
	}
	return replication.FlagReport
}

// hear notes the data of a Pong.
func (s *storeReports) hear(now volume.Time, from quorum.ReplicaID, data []byte) {
	var r store.Report
	if json.Unmarshal(data, &r) != nil {
		return
	}
	if s.heard == nil {
		s.heard, s.last = map[quorum.ReplicaID]volume.Time{}, map[quorum.ReplicaID]store.Report{}
	}
	s.heard[from] = now
	if old, ok := s.last[from]; !ok || differsNotably(old, r) {
		s.last = maps.Clone(s.last)
		s.last[from] = r
	}
}

// differsNotably keeps a busy volume from writing its status again and again.
func differsNotably(a, b store.Report) bool {
	step := max(max(a.Data, b.Data)/50, 1<<20)
	far := func(x, y uint64) bool { return max(x, y)-min(x, y) >= step }
	return a.KeyID != b.KeyID || a.TableFull != b.TableFull ||
		far(a.Data, b.Data) || far(a.Compressed, b.Compressed) || far(a.Deduplicated, b.Deduplicated)
}
