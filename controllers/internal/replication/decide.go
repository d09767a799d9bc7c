package replication

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/orders"
)

// How soon the mover is asked again. Changes of objects start a pass themselves.
const (
	idlePoll = 2 * time.Second
	busyPoll = 250 * time.Millisecond
	hurryFor = 30 * time.Second // after that a round is a long one
)

// deletedPoints is how many points stay readable after spec.keep, for those who still read them. Each
// makes every manifest larger.
const deletedPoints = 360

// pass is one decision.
type pass struct {
	state
	plan
	st    *v1alpha1.ReplicationStatus // of the plan
	label string
	// head is the newest point in the store. It is nil if that is not known.
	head *orders.Head
	// behind says that the store has lost points which this site has seen.
	behind bool
	// foreign says that the owner does not share the series with this namespace.
	foreign bool
	ready   metav1.Condition // the first problem
}

// decide is the operator's whole policy for a Replication; see the package's doc. Pure.
func decide(s state) plan {
	r := s.replication
	p := &pass{state: s, plan: plan{status: *r.Status.DeepCopy(), again: idlePoll}, label: labelOf(r.Namespace, r.Name)}
	p.st = &p.status
	if !strings.HasPrefix(p.st.Token, string(r.UID)+"/") {
		p.rebuildStatus()
	}
	phase := p.st.Phase
	p.readHead()
	p.st.Idle = false
	p.followRound()
	if !p.serveRequest() && p.st.Phase == phase {
		p.runPhase()
	}
	if p.st.Phase != phase {
		p.st.Token, p.again = p.newToken(), busyPoll
	}
	if round := p.st.Round; p.head == nil || round != nil && p.now.Sub(round.Began.Time) > hurryFor {
		p.again = max(p.again, idlePoll/2)
	}
	p.dropSnapshots()
	p.dismissUnclaimed()
	p.listClaims()
	p.setConditions()
	p.order.Site, p.order.Keep, p.order.KeepDeleted = p.st.Site, int(r.Spec.Keep), deletedPoints*r.Interval()
	return p.plan
}

func (p *pass) runPhase() {
	switch p.st.Phase {
	case v1alpha1.PhasePrimary, v1alpha1.PhaseDemoting:
		p.runPrimary()
	case v1alpha1.PhaseStandby:
		p.runStandby()
	case v1alpha1.PhasePromoting:
		p.runPromotion()
	case v1alpha1.PhaseSuperseded:
		p.runSuperseded()
	case v1alpha1.PhaseRefused:
		p.runRefused()
	case v1alpha1.PhaseResyncing:
		p.runResync()
	}
}

// enter changes the phase. A round belongs to the phase that began it.
func (p *pass) enter(phase string) {
	p.st.Phase, p.st.Round, p.st.Next, p.st.Failure = phase, nil, nil, ""
	p.order, p.take = orders.Order{}, nil
	for i := range p.st.Claims {
		if phase != v1alpha1.PhaseResyncing {
			p.st.Claims[i].UnpublishedBytes = nil
		}
	}
}

func (p *pass) newToken() string { return string(p.replication.UID) + "/" + p.fresh }

// newID names a point or a round. The time is for people.
func (p *pass) newID() string { return p.now.UTC().Format("20060102-150405-") + p.fresh }

// rebuildStatus begins with a new object, or one from a backup. What the volumes say comes before
// spec.role, so that old YAML neither promotes nor demotes.
func (p *pass) rebuildStatus() {
	r := p.replication
	*p.st = v1alpha1.ReplicationStatus{Token: p.newToken(), Site: fmt.Sprintf("%s.%.8s", r.Namespace, r.UID), Phase: v1alpha1.PhaseStandby}
	labels := map[string]bool{}
	for _, c := range p.marked() {
		p.st.Site, labels[c.volume.Withheld()] = siteOf(c.volume, r.Origin()), true
	}
	switch {
	case labels[v1alpha1.PhaseSuperseded]:
		p.st.Phase = v1alpha1.PhaseSuperseded
	case labels[v1alpha1.PhaseDemoting]:
		p.st.Phase = v1alpha1.PhaseDemoting
	case labels[""], len(labels) == 0 && r.Spec.Role == v1alpha1.RolePrimary:
		p.st.Phase = v1alpha1.PhasePrimary
	}
	// A primary forgets what it has seen in the store: that is how a person makes it give way.
	if p.st.Point = p.findPulledRound(); p.st.Point != nil && p.st.Phase == v1alpha1.PhaseStandby {
		p.st.Stored = p.st.Point.ReplicationPoint.DeepCopy()
	}
}

// findPulledRound returns the newest round of which all members have their point.
func (p *pass) findPulledRound() (newest *v1alpha1.ReplicationRound) {
	for i := range p.snapshots {
		round := new(v1alpha1.ReplicationRound)
		if json.Unmarshal([]byte(p.snapshots[i].Annotations[v1alpha1.AnnotationRound]), round) != nil {
			continue
		}
		ours := !slices.ContainsFunc(round.Members, func(m v1alpha1.ReplicationMember) bool {
			v := p.volumeOf(m)
			return v == nil || siteOf(v, p.replication.Origin()) == "" || p.snapshotOf(round, m) == nil
		})
		if ours && (newest == nil || round.Began.After(newest.Began.Time)) {
			newest = round
		}
	}
	return newest
}

// readHead compares the newest point in the store with what this site has seen before.
func (p *pass) readHead() {
	if p.head = p.report.Head; p.head == nil {
		p.problem(p.report.Reason, "%s", p.report.Message)
		return
	}
	head, seen, namespace := p.head, p.st.Stored, p.replication.Namespace
	// The name of the series proves nothing: it has only a short hash of the origin.
	shared := slices.Contains(head.Namespaces, namespace) || head.Number == 0 && p.isOrigin()
	p.foreign = head.Owner != "" && !p.owns() && !shared
	if seen != nil {
		older := head.Number < seen.Number || head.Number == seen.Number && head.ID != seen.ID
		p.behind = head.Number == 0 || head.History == seen.History && older
	}
	switch {
	case p.foreign && head.Number == 0:
		p.problem("NoSeries", "the primary has not published its first point yet")
	case p.foreign:
		p.problem("NotShared", "the primary does not share %s with namespace %s; add that to its spec.shareWith", p.replication.Origin(), namespace)
	case head.Number > 0 && !p.behind:
		p.st.Stored = new(summarize(head))
	}
}

func (p *pass) originNamespace() string {
	namespace, _, _ := strings.Cut(p.replication.Origin(), "/")
	return namespace
}

func (p *pass) isOrigin() bool { return p.originNamespace() == p.replication.Namespace }

func summarize(p *orders.Head) v1alpha1.ReplicationPoint {
	return v1alpha1.ReplicationPoint{ID: p.ID, Number: p.Number, History: p.History, Owner: p.Owner, Released: p.Released, Idle: p.Idle,
		Time: new(metav1.NewTime(p.Time).Rfc3339Copy())}
}

// owns reports whether the store is known to name this site as the owner.
func (p *pass) owns() bool { return p.head != nil && p.head.Owner == p.st.Site }

// holds reports whether this site owns the series, and has not released it.
func (p *pass) holds() bool { return p.owns() && !p.head.Released }

// problem records why the Replication is not Ready. The first one of a pass counts.
func (p *pass) problem(reason, format string, args ...any) {
	if p.ready.Reason == "" {
		p.ready = metav1.Condition{Status: metav1.ConditionFalse, Reason: reason, Message: fmt.Sprintf(format, args...)}
	}
}

// maxMessage bounds text that comes from a store or a target.
const maxMessage = 2000

func shorten(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxMessage)], "") }

func (p *pass) setConditions() {
	if p.st.Failure != "" {
		p.problem("RoundFailed", "%s", p.st.Failure)
	}
	if p.report.Stalled != "" {
		p.problem("MoverStalled", "%s", p.report.Stalled)
	}
	if p.st.Phase == v1alpha1.PhasePrimary {
		p.checkAttachments()
	}
	switch phase := p.st.Phase; {
	case phase != v1alpha1.PhasePrimary && phase != v1alpha1.PhaseStandby:
		p.problem(phase, "the Replication is %s", strings.ToLower(phase))
	case p.st.Point == nil:
		p.problem("FirstPoint", "the first point is not complete yet")
	case p.isSlow(p.st.Round):
		p.problem("RoundSlow", "the round that began at %s waits for %s", p.st.Round.Began.UTC().Format(time.RFC3339), p.describeWait(p.st.Round))
	}
	ready := cmp.Or(p.ready, metav1.Condition{Status: metav1.ConditionTrue, Reason: "Replicating", Message: "this site publishes or applies each point"})
	store := metav1.Condition{Status: metav1.ConditionTrue, Reason: "Readable", Message: "the mover reads the newest point every few seconds"}
	if p.head == nil {
		store = metav1.Condition{Status: metav1.ConditionFalse, Reason: p.report.Reason, Message: p.report.Message}
	}
	ready.Type, store.Type = v1alpha1.ConditionReady, v1alpha1.ConditionStoreReadable
	for _, c := range []metav1.Condition{ready, store} {
		c.Message, c.ObservedGeneration, c.LastTransitionTime = shorten(c.Message), p.replication.Generation, metav1.NewTime(p.now)
		// Errors of the network differ at each attempt, and are not worth a write.
		old := meta.FindStatusCondition(p.st.Conditions, c.Type)
		if old != nil && old.Reason == c.Reason && slices.Contains(changingReasons, c.Reason) {
			c.Message = old.Message
		}
		meta.SetStatusCondition(&p.st.Conditions, c)
	}
}

var changingReasons = []string{"StoreUnavailable", "AccessDenied", "MoverUnreachable", "MoverStalled"}
