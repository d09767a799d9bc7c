package explain

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// gatherReplication ignores errors: the cluster may have an earlier release.
func (g *gatherer) gatherReplication(ctx context.Context) {
	f := g.facts
	var all v1alpha1.ReplicationList
	if f.Claim == nil || g.List(ctx, &all, client.InNamespace(f.Claim.Namespace)) != nil {
		return
	}
	for i, r := range all.Items {
		if slices.ContainsFunc(r.Status.Claims, func(c v1alpha1.ReplicatedClaim) bool { return c.Name == f.Claim.Name }) {
			f.Replication = &all.Items[i]
		}
	}
}

// lateRounds is how many intervals a point may be old. The alert has the same number.
const lateRounds = 5

// replicationFindings is about a claim that is not replicated as declared, or that pods cannot have.
func replicationFindings(f *Facts) (all []Finding) {
	r, v := f.Replication, f.Volume
	switch {
	case v == nil:
		return nil
	case v.Withheld() != "" && r == nil:
		return one("create the Replication again and promote it, or delete the claim; see docs/replication.md",
			"No node may attach the volume: it is left from a Replication that does not have it any more.")
	case r == nil:
		return nil
	case v.Withheld() != "" && len(f.Consumers) > 0:
		all = one("stop the pods, unless this site is to be the primary", "Pod %s cannot use the volume: %s.", f.Consumers[0].Name, v.WhyWithheld())
	}
	if c := meta.FindStatusCondition(r.Status.Conditions, v1alpha1.ConditionReady); c != nil && c.Status == metav1.ConditionFalse {
		return append(all, one("follow the message", "Replication %s is not ready: %s: %s.", r.Name, c.Reason, oneLine(c.Message))...)
	}
	if lag := r.Lag(f.Now); lag > lateRounds*r.Interval() {
		next := "check the link to the store, the store's bandwidth, and the volumes of the group"
		if r.Status.Phase == v1alpha1.PhaseStandby {
			next = "check the primary; if it is lost, run kubectl cask promote --force " + r.Name
		}
		return append(all, one(next, "The newest point of Replication %s is %s old, and its interval is %s.", r.Name, f.age(f.Now.Add(-lag)), r.Interval())...)
	}
	return all
}

func (p *printer) replication(f *Facts) {
	r := f.Replication
	if r == nil {
		return
	}
	st := &r.Status
	p.line("\nReplication")
	p.line("  %s is %s as site %s, through store %s, every %s", r.Name, st.Phase, st.Site, r.Spec.Store, r.Interval())
	if s := st.Stored; s != nil && s.Time != nil {
		p.line("  the store has point %d, %s old, and site %s owns the series", s.Number, f.age(s.Time.Time), s.Owner)
	}
	if own := st.Point; own != nil && own.Time != nil {
		p.line("  this site has point %d, %s old", own.Number, f.age(own.Time.Time))
	}
	if st.Idle {
		p.line("  the claims were detached at that point, so no other one is due")
	}
}
