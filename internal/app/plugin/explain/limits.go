package explain

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/settings"
)

// limits prints the I/O limits, if there are any. A volume at its limit is not a finding, because
// it works as declared.
func (p *printer) limits(f *Facts) {
	l := settings.LimitsOf(f.Volume.Spec.IOLimits)
	if len(l.Rates()) == 0 {
		return
	}
	p.line("\nI/O limits")
	p.line("  %v", l)
	// A target that has stopped leaves the condition behind.
	serving := f.condition(v1alpha1.ConditionServing, metav1.ConditionTrue) != nil
	if c := f.condition(v1alpha1.ConditionThrottled, metav1.ConditionTrue); c != nil && serving {
		p.line("  The volume has been at its limit for %s, so requests wait.", f.age(c.LastTransitionTime.Time))
		p.line("  -> if that is too slow, raise the limit with a VolumeAttributesClass; see docs/io-limits.md")
	}
}
