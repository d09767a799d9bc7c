package growth

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

// model is one claim with all that acts on it. Usage only rises, so a step that finds the file system
// below its threshold was taken on an old report.
type model struct {
	*testing.T
	seed                        uint64
	rng                         *rand.Rand
	threshold                   int
	step                        string
	limit                       int64
	request, device, fileSystem int64
	spanned                     int64 // the size of the device to which the file system was last grown
	capacity, used              int64
	inFlight                    []attachments.Fullness // measured, and not seen by the operator yet
	seen                        attachments.Fullness
	steps                       int
}

func newModel(t *testing.T, seed uint64) *model {
	rng := rand.New(rand.NewPCG(seed, 0))
	size := (20 + rng.Int64N(2000)) * mib
	return &model{T: t, seed: seed, rng: rng, threshold: 50 + rng.IntN(50), limit: size + rng.Int64N(10*gib),
		step:    []string{"1%", "20%", "100%", "1Mi", "100M"}[rng.IntN(5)],
		request: size, device: size, fileSystem: size, spanned: size, capacity: size}
}

func (m *model) percent() int { return int((m.used*100 + m.fileSystem - 1) / m.fileSystem) }

func (m *model) write() { m.used += m.rng.Int64N((m.fileSystem-m.used)/4 + 1) }

func (m *model) expandByHand() {
	if m.rng.IntN(20) == 0 {
		m.request += minStep + m.rng.Int64N(500)*mib
	}
}

// expand does the next part of an expansion.
func (m *model) expand() {
	switch {
	case m.capacity < m.spanned:
		m.capacity = m.spanned
	case m.spanned < m.device:
		m.spanned, m.fileSystem = m.device, max(m.fileSystem, m.device-m.rng.Int64N(maxUnspanned))
	default:
		m.device = m.request
	}
}

func (m *model) measure() {
	m.inFlight = append(m.inFlight, attachments.Fullness{Size: m.fileSystem, BytesPercent: m.percent()})
}

func (m *model) deliver() {
	if len(m.inFlight) > 0 {
		m.seen, m.inFlight = m.inFlight[0], m.inFlight[1:]
	}
}

func (m *model) decide() Decision {
	s := newState(m.device)
	s.Volume.Spec.VolumeGrowth = v1alpha1.VolumeGrowth{GrowAt: fmt.Sprint(m.threshold), GrowBy: m.step, GrowTo: fmt.Sprint(m.limit)}
	s.Claim.Spec.Resources.Requests, s.Claim.Status.Capacity, s.Fullness = storage(m.request), storage(m.capacity), m.seen
	return Decide(s)
}

func (m *model) operate() {
	d := m.decide()
	switch {
	case d.Request == 0:
		return
	case m.request != m.capacity:
		m.Fatalf("seed %d: a step during an expansion", m.seed)
	case m.percent() < m.threshold:
		m.Fatalf("seed %d: a step at %d%%, with a threshold of %d%%", m.seed, m.percent(), m.threshold)
	case d.Request <= m.request || d.Request > m.limit || d.Request%mib != 0:
		m.Fatalf("seed %d: a step from %d to %d, with a limit of %d", m.seed, m.request, d.Request, m.limit)
	}
	m.request = d.Request
	m.steps++
	if next := m.decide(); next.Request != 0 || *next.Condition != *d.Condition {
		m.Fatalf("seed %d: %+v, and after the patch %+v", m.seed, d.Condition, next.Condition)
	}
}

// TestRandom: whatever the order and the delay of reports, each step is needed and allowed, and in the
// end the file system is below its threshold or the claim is at its limit.
func TestRandom(t *testing.T) {
	first, steps := seedtest.Choose(t), 0
	for seed := first; seed < first+200; seed++ {
		m := newModel(t, seed)
		actors := []func(){m.write, m.expandByHand, m.expand, m.expand, m.measure, m.deliver, m.operate}
		for range 300 {
			actors[m.rng.IntN(len(actors))]()
		}
		m.inFlight = nil
		for range 2000 {
			m.expand()
			m.measure()
			m.deliver()
			if m.operate(); m.request == m.capacity {
				break
			}
		}
		want := v1alpha1.ReasonBelowThreshold
		if m.percent() >= m.threshold {
			want = v1alpha1.ReasonLimitReached
		}
		if got := m.decide().Condition; got.Reason != want || want == v1alpha1.ReasonLimitReached && m.capacity+mib <= m.limit {
			t.Fatalf("seed %d: at rest with %d%% of %d: %+v", seed, m.percent(), m.capacity, got)
		}
		steps += m.steps
	}
	if steps < 200 {
		t.Errorf("only %d steps were taken", steps)
	}
}
