package explain

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// sourceFindings is about a restore or clone that cannot read its source.
func sourceFindings(f *Facts) []Finding {
	c := f.condition(v1alpha1.ConditionSource, metav1.ConditionFalse)
	if c == nil || !f.Volume.Copying() || f.deleting() {
		return nil
	}
	next := `follow the message; see "If the source cannot be read" in docs/snapshots.md`
	if f.Volume.Spec.Source.FromBackup() {
		next = `follow the message; see "If the backup cannot be read" in docs/restore.md`
	}
	return append(one(next, "The volume has been unable to read its source for %s: %s: %s", f.age(c.LastTransitionTime.Time), c.Reason, c.Message),
		f.restoreMoverFindings()...)
}

// restoreMoverFindings is about the pod that serves a backup to the volume.
func (f *Facts) restoreMoverFindings() []Finding {
	pod := f.pod(map[string]string{v1alpha1.LabelRole: v1alpha1.RoleMover})
	if pod == nil || podReady(pod) {
		return nil
	}
	if why, next := f.podTrouble(pod); why != "" {
		return one(next, "The mover %s, which reads the backup, %s.", pod.Name, why)
	}
	return nil
}
