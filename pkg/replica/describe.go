package replica

import (
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// describe stores the description of the volume. A failure does not stop the replica: the data
// does not depend on it.
func (c *Core) describe(m *replication.Message, reply Reply) bool {
	s, ok := c.store.(store.Describer)
	if !ok || len(m.Bufs) != 1 {
		return c.refuseInvalid(m, reply)
	}
	if err := s.SetDescription(m.Bufs[0]); err != nil {
		c.rec.Described = 0
		c.log.Warn("cannot store the description of the volume; the target sends it again", "err", err)
		reply(replication.Message{Type: replication.Done, ID: m.ID, Code: codeOf(err), Text: err.Error()})
		return true
	}
	c.rec.Described = m.Epoch
	if c.rec.Begun == m.Epoch {
		return c.persistAndAnswer(m, reply)
	}
	// It becomes stable with the record of Adopt or Begin, so a failover takes no longer.
	reply(replication.Message{Type: replication.Done, ID: m.ID})
	return true
}

// Standing is what the record in an extent says about its replica.
type Standing struct {
	Promised history.Epoch
	History  history.History
	// HasData says that the content is a prefix of the history, or that a rebuild has kept one.
	HasData bool
	// Rebuilding says that History is the goal of a rebuild, and not the history of the content.
	Rebuilding bool
	// Described is the epoch in which the description was last stored. It is 0 after a release
	// without descriptions has opened the extent.
	Described history.Epoch
}

// ReadStanding reads the record of a store that is not open.
func ReadStanding(v store.View, id Identity) (Standing, error) {
	if v.Meta == nil {
		return Standing{}, nil
	}
	r, err := unmarshalRecord(v.Meta, id)
	return Standing{Promised: r.Promised, History: r.History, HasData: r.Membership == replication.Member || r.Kept,
		Rebuilding: r.Membership == replication.Rebuilding, Described: r.Described}, err
}
