package explain

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/internal/rules/growth"
	"github.com/cask-storage/cask/internal/rules/settings"
)

// slowExpansion is when an expansion counts as a problem. Older releases of Kubernetes record its
// errors only as events.
const slowExpansion = 5 * time.Minute

// growthFindings is about a claim that should grow automatically, and does not.
func growthFindings(f *Facts) []Finding {
	if c := f.condition(v1alpha1.ConditionGrowable, metav1.ConditionFalse); c != nil {
		return one("follow the message; growth then continues automatically", "The claim cannot grow automatically: %s: %s.", c.Reason, oneLine(c.Message))
	}
	if c := f.condition(v1alpha1.ConditionGrowable, metav1.ConditionUnknown); c != nil && f.Now.Sub(c.LastTransitionTime.Time) > slowExpansion {
		next := "see the events of the claim and of its pod, and the log of the pod cask-csi-node on the volume's node"
		if f.Claim != nil && !growth.IsExpanding(f.Claim) {
			next = "the claim has that size, but its node reports a smaller file system: check the pod cask-csi-node there, " +
				"then raise the claim's request slightly, so that Kubernetes expands the file system"
		}
		return one(next, "The file system has been above its threshold for %s, while %s.", f.age(c.LastTransitionTime.Time), c.Message)
	}
	return nil
}

// growth prints the settings in effect, and what the node has reported.
func (p *printer) growth(f *Facts) {
	if f.Claim == nil {
		return
	}
	policy, err := settings.GrowthOf(f.Volume.Spec.VolumeGrowth, f.Claim.Annotations)
	if err != nil || policy.ToBytes == 0 {
		return // the findings have the error
	}
	p.line("\nGrowth")
	if !growth.HasWritableFileSystem(f.Volume, f.Claim) {
		p.line("  the claim does not grow automatically: its volume is raw block or read-only")
		return
	}
	p.line("  %s", growth.Describe(policy))
	a := f.Volume.Spec.Attachment
	if a == nil {
		p.line("  the file system is not measured while the volume is not attached")
		return
	}
	switch path, reported := f.Paths[a.Node]; {
	case !reported:
		p.line("  node %s has not reported the volume", a.Node)
	case path.Fullness.Percent() == 0:
		p.line("  node %s does not report the file system: it is less than %d%% full, or no pod can write to it", a.Node, attachments.MinPercent)
	default:
		p.line("  node %s reports that %d%% of the space and %d%% of the inodes are used", a.Node, path.Fullness.BytesPercent, path.Fullness.InodesPercent)
	}
}
