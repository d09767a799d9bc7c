package explain

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/proof"
)

// gatherDrills keeps the policies that drill the claim. It finds none in a cluster of an older
// release, or without the right to list them.
func (g *gatherer) gatherDrills(ctx context.Context) error {
	claim := g.facts.Claim
	if claim == nil || len(g.facts.VolumeBackups) == 0 {
		return nil
	}
	var all v1alpha1.ProtectionPolicyList
	if err := g.List(ctx, &all, client.InNamespace(claim.Namespace)); err != nil && !meta.IsNoMatchError(err) && !apierrors.IsForbidden(err) {
		return fmt.Errorf("list the ProtectionPolicies of namespace %s: %w", claim.Namespace, err)
	}
	for _, p := range all.Items {
		if e := p.Status.Proof.Of(claim.Name); p.Spec.Drill != nil && e != nil && e.Volume == g.facts.Volume.Name {
			g.facts.Drills = append(g.facts.Drills, p)
		}
	}
	return nil
}

func (f *Facts) summarizeBackups() proof.Summary {
	var all []*v1alpha1.Backup
	for i := range f.VolumeBackups {
		all = append(all, &f.VolumeBackups[i])
	}
	return proof.Summarize(all)
}

func proofFindings(f *Facts) (all []Finding) {
	switch s := f.summarizeBackups(); {
	case s.NewestDamaged():
		all = one("take a backup: it sends again what the volume still has", "Its newest backup is damaged: %s",
			meta.FindStatusCondition(s.Newest.Status.Conditions, v1alpha1.ConditionIntact).Message)
	case len(s.Damaged) > 0:
		all = one("delete their VolumeSnapshots; kubectl get backups shows them", "Older backups are damaged: %d, the newest of them %s old.",
			len(s.Damaged), f.age(proof.TakenAt(s.Damaged[0]).Time))
	case s.Late(f.Now):
		all = one("see kubectl describe backupstore "+s.Newest.Spec.Store, "The verification of its backups is %s late: %s",
			f.age(s.DueAt), cmp.Or(s.Problem, "its movers are slow, or wait for their turn"))
	}
	for _, p := range f.Drills {
		again := fmt.Sprintf("remove the cause, then: kubectl -n %s annotate --overwrite protectionpolicy %s %s=$(date +%%s)", p.Namespace, p.Name, v1alpha1.AnnotationDrillNow)
		switch e := p.Status.Proof.Of(f.Claim.Name); {
		case e.Failure != "":
			all = append(all, one(again, "A drill of policy %s has failed: %s", p.Name, e.Failure)...)
		case e.LastDrill != nil && e.LastDrill.Outcome == v1alpha1.DrillNotRun:
			all = append(all, one(again, "The drill of policy %s could not run: %s", p.Name, e.LastDrill.Message)...)
		}
	}
	return all
}

// proof says what is known about the backups, and also what is not.
func (p *printer) proof(f *Facts) {
	s := f.summarizeBackups()
	if s.Newest == nil {
		return
	}
	p.line("\nProof")
	switch {
	case s.CoveredAt != nil:
		p.line("  Verification has read all that was stored more than %s ago. Damaged backups: %d.", f.age(s.CoveredAt.Time), len(s.Damaged))
	case s.DueAt.IsZero():
		p.line("  Verification is off.")
	default:
		p.line("  Verification has not read everything yet; that is due at %s. Damaged backups: %d.", s.DueAt.UTC().Format(time.RFC3339), len(s.Damaged))
	}
	if len(f.Drills) == 0 {
		p.line("  No ProtectionPolicy restores them in a drill.")
	}
	for _, policy := range f.Drills {
		p.drill(f, policy.Name, policy.Status.Proof)
	}
}

func (p *printer) drill(f *Facts, policy string, status *v1alpha1.ProofStatus) {
	e := status.Of(f.Claim.Name)
	if e.ProvenBackupAt == nil {
		p.line("  No backup has passed a drill of policy %s.", policy)
	} else {
		p.line("  The newest backup that has passed a drill of policy %s is %s old.", policy, f.age(e.ProvenBackupAt.Time))
	}
	if d := e.LastDrill; d != nil && d.Outcome == v1alpha1.DrillPassed {
		var steps []string
		for _, step := range d.Steps {
			steps = append(steps, fmt.Sprintf("%s %v", step.Name, time.Duration(step.Seconds)*time.Second))
		}
		p.line("    %s: %s", d.Message, strings.Join(steps, ", "))
	}
	if run := status.Running; run != nil && slices.ContainsFunc(run.Members, func(m v1alpha1.DrillMember) bool { return m.Claim == e.Name }) {
		p.line("    A drill is in step %s: %s", run.Step, cmp.Or(run.Waiting, "it has just begun"))
	}
}
