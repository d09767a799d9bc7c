package volume

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// Description is what the cluster knows about a volume. The core does not interpret it.
type Description struct {
	JSON []byte
	// Tag appears in Status when the replicas in sync have answered.
	Tag string
}

// descriptions sends each replica a description of the volume, with the voters. It advances before
// all other activities. So a replica has the description of an epoch before it begins it, and knows
// of a new replica before that can vote. No request of a host waits for an answer.
type descriptions struct {
	*shared
	wanted   Description
	followed uint64 // shared.follows when encoded was made; 0: it is out of date
	content  []byte // encoded without its revision
	encoded  []byte // nil: there is nothing to send
	revision uint64
	stored   string // the last Tag that the replicas in sync have answered
}

// describing is the part of a link that descriptions uses.
type describing struct {
	sent, answered uint64 // revisions
	retryAt        Time   // after a failure; 0: there was none
}

// Describe replaces the description that the replicas keep.
func (c *Core) Describe(now Time, d Description) {
	c.now = now
	c.descriptions.wanted, c.descriptions.followed = d, 0
	c.advance()
}

func (d *descriptions) advance() {
	if d.wanted.JSON == nil || !d.fenced() {
		return
	}
	if d.followed != d.follows {
		d.followed = d.follows
		d.encode()
	}
	complete := d.phase == Serving
	for _, p := range d.peers {
		if d.encoded == nil || !p.keepsDescription() {
			continue
		}
		if s := &p.describing; s.sent != d.revision || s.retryAt != 0 && d.now >= s.retryAt {
			d.sendTo(p)
		}
		complete = complete && (p.state != synced || p.describing.answered == d.revision)
	}
	if complete {
		d.stored = d.wanted.Tag
	}
}

// keepsDescription reports whether the replica has an extent, and knows the message. One of an
// older release would close the connection.
func (p *peer) keepsDescription() bool {
	return p.state >= heard && p.state != failed && p.st.Flags&replication.FlagDescribes != 0
}

// encode makes a new revision if anything has changed.
func (d *descriptions) encode() {
	next := replication.Description{Version: replication.DescriptionVersion, Epoch: d.rec.Epoch,
		Voters: d.rec.Voters, Level: d.rec.Level, Zones: d.rec.Zones, Zone: d.rec.Zone, Volume: d.wanted.JSON}
	if l := d.cfg.Layout; l != nil {
		next.MinVoters = l.Floor()
		for _, id := range slices.Sorted(slices.Values(l.Replicas)) {
			if !slices.Contains(next.Voters, id) {
				next.Joining = append(next.Joining, id)
			}
		}
	}
	content, err := json.Marshal(next)
	if err == nil && bytes.Equal(content, d.content) {
		return
	}
	d.revision++
	next.Revision = d.revision
	d.content = content
	if d.encoded, err = json.Marshal(next); err != nil || len(d.encoded) > store.MaxDescription {
		d.encoded = nil
	}
}

func (d *descriptions) sendTo(p *peer) {
	revision := d.revision
	p.describing.sent, p.describing.retryAt = revision, 0
	p.ask(replication.Message{Type: replication.Describe, Bufs: [][]byte{d.encoded}}, func(m replication.Message) {
		p.describing.answered = revision
		if m.Code != replication.OK {
			p.describing.retryAt = d.now + 60*d.cfg.Timing.Retry
		}
	})
}

func (d *descriptions) lost(*peer)       {}
func (d *descriptions) reset()           {}
func (d *descriptions) status(s *Status) { s.Described = d.stored }
