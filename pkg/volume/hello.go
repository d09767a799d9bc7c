package volume

import (
	"cmp"
	"fmt"

	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/internal/mutant"
	"github.com/cask-storage/cask/pkg/replication"
)

// greet asks for the promise of this epoch.
func (p *peer) greet() {
	if p.conn != 0 {
		p.state, p.confirms = greeting, false
		p.send(replication.Message{Type: replication.Hello, Volume: p.cfg.Volume, Replica: string(p.id)})
	}
}

// tick keeps the lease alive, and notices when the replica is silent.
func (p *peer) tick() {
	t := p.cfg.Timing
	if !p.fenced() {
		return
	}
	if p.state == failed && p.now >= p.retryAt {
		p.state, p.heardAt = down, p.now
		p.greet()
	}
	switch {
	case p.conn == 0 || p.state == failed:
	case p.now-p.heardAt > t.Dead:
		p.disconnect(fmt.Sprintf("it was silent for %d ms", (p.now-p.heardAt)/1e6))
	case len(p.questions) > maxQuestions:
		p.disconnect(fmt.Sprintf("it has not answered %d requests", len(p.questions)))
	case p.state >= returning && !p.pinged && (p.pingAt == 0 || p.now-p.pingAt >= t.Ping):
		p.ping()
	}
}

// ping asks the replica to confirm that it has not promised a higher epoch.
func (p *peer) ping() {
	p.pinged, p.pingAt = true, p.now
	p.ask(replication.Message{Type: replication.Ping}, func(replication.Message) {
		p.pinged, p.lease = false, p.pingAt
		if mutant.On(mutant.LeaseFromPong) {
			p.lease = p.now
		}
	})
}

func (p *peer) onState(m replication.Message) {
	if m.Promised > p.rec.Epoch {
		p.haltSuperseded(m.Promised)
		return
	}
	p.st = m
	if p.phase == Fencing && m.History.Last() >= p.rec.Epoch && !mutant.On(mutant.EpochUnswapped) && !mutant.On(mutant.StaleAnswer) {
		// No replica has begun this epoch for this target: another one has had the same.
		p.haltSuperseded(m.History.Last())
		return
	}
	switch {
	case replication.Membership(m.Kind) == replication.Failed:
		p.fail(m.Code, m.Text)
	case p.state == greeting || p.state == returning:
		p.state = heard
		if p.blank() && !p.rec.Initialized {
			p.format()
		} else {
			p.reason = replication.OK
		}
	default:
		p.disconnect(fmt.Sprintf("it sent a State while %v", p.state))
	}
}

// format tells a blank replica to create its extent. An empty replica counts only in a volume that
// was never initialized.
func (p *peer) format() {
	p.state = greeting
	p.send(replication.Message{Type: replication.Format, Size: cmp.Or(p.log.size, p.cfg.Size)})
}

func (p *peer) onRefused(m replication.Message) {
	switch {
	case m.Promised > p.rec.Epoch:
		p.haltSuperseded(m.Promised)
	case m.Code == replication.ErrForeign:
		p.fail(m.Code, m.Text)
	default:
		p.disconnect(m.Text)
	}
}

// haltSuperseded ends this target: the replica has promised a higher epoch.
func (p *peer) haltSuperseded(promised history.Epoch) {
	p.halt(fmt.Errorf("replica %s of volume %s has promised epoch %d, this target holds %d: another target has taken over, "+
		"or the Volume's status was restored from an old backup: %w", p.id, p.cfg.Volume, promised, p.rec.Epoch, ErrSuperseded))
}
