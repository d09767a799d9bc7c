package drill

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/rules/proof"
)

const reasonInterrupted = "Interrupted"

// evaluateMember says how far the present step is for one claim. It records in m what it learns.
func (p *pass) evaluateMember(run *v1alpha1.DrillRun, m *v1alpha1.DrillMember) progress {
	if now := p.evaluateClaim(run, m); now != (progress{}) || !takesPart(run, run.Step, *m) {
		return now
	}
	switch run.Step {
	case v1alpha1.DrillProvision, v1alpha1.DrillJob:
		return progress{}
	case v1alpha1.DrillRestore:
		return evaluateRestore(m, p.have.volumes[m.Restored])
	}
	pod := findNamed(p.have.pods, podName(run.Step, *m))
	switch {
	case run.Step == v1alpha1.DrillCompare && p.storeOf(*m) == nil:
		return progress{end: giveUp(reasonNoStore, "the BackupStore of %s was deleted", m.Backup)}
	case pod == nil || pod.DeletionTimestamp != nil || wasStopped(pod):
		return progress{waiting: fmt.Sprintf("a pod for claim %s starts when no other one uses claim %s", m.Claim, p.claimName(m.Claim))}
	case !hasEnded(pod) && hasStarted(pod):
		return progress{waiting: "pod " + pod.Name + " runs", working: true}
	case !hasEnded(pod):
		return p.evaluatePending(run, m, pod)
	case run.Step == v1alpha1.DrillCompare:
		return progress{end: judgeComparison(m, pod)}
	case run.Step == v1alpha1.DrillReplay: // it has started, so the mount has worked
		return progress{}
	}
	return progress{end: judgeCheck(run, m, pod)}
}

// evaluateClaim succeeds if the temporary claim is bound to a restore of the backup.
func (p *pass) evaluateClaim(run *v1alpha1.DrillRun, m *v1alpha1.DrillMember) progress {
	name := p.claimName(m.Claim)
	c := findNamed(p.have.claims, name)
	exists := c != nil && p.isCurrent(c)
	if !exists && m.Restored == "" {
		return progress{waiting: "claim " + name + " is being created"}
	}
	if !exists || c.DeletionTimestamp != nil || cmp.Or(m.Restored, volumeName(c)) != volumeName(c) {
		return progress{end: giveUp(reasonInterrupted, "claim %s was deleted", name)}
	}
	m.Restored = volumeName(c)
	v := p.have.volumes[m.Restored]
	switch {
	case c.Spec.VolumeName != "" && c.Spec.VolumeName != m.Restored, v != nil && (v.Spec.Source == nil || v.Spec.Source.Snapshot != m.Backup):
		return progress{end: giveUp(reasonOtherVolume, "claim %s got volume %s, which is not restored from %s", name, cmp.Or(c.Spec.VolumeName, m.Restored), m.Backup)}
	case c.Status.Phase == corev1.ClaimBound && v != nil && p.have.pvs[m.Restored] != nil:
		return progress{}
	case v == nil && run.Step != v1alpha1.DrillProvision:
		return progress{end: giveUp(reasonInterrupted, "volume %s was deleted", m.Restored)}
	case v != nil && meta.IsStatusConditionFalse(v.Status.Conditions, v1alpha1.ConditionPlaced):
		return progress{waiting: noPlace + meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionPlaced).Message}
	case v == nil && strings.HasPrefix(run.Waiting, noPlace): // the driver deletes a volume that has no room, and tries again
		return progress{waiting: run.Waiting}
	}
	return progress{waiting: "claim " + name + " is not bound; its events say why"}
}

const noPlace = "the restored volume has no place: "

// unusable has the reasons of a Volume's condition SourceReadable that waiting does not cure, each
// with the reason of the drill's failure.
var unusable = map[string]string{"SourceDamaged": proof.ReasonUnreadable, "SourceGone": proof.ReasonUnreadable,
	"SourceInvalid": proof.ReasonUnreadable, "SourceKeyWrong": reasonWrongKey}

const reasonWrongKey = "WrongKey"

func evaluateRestore(m *v1alpha1.DrillMember, v *v1alpha1.Volume) progress {
	c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionSource)
	switch {
	case !v.Copying():
		return progress{}
	case c != nil && unusable[c.Reason] != "":
		return progress{end: fail(unusable[c.Reason], "the backup of claim %s cannot be restored: %s", m.Claim, c.Message)}
	case c != nil && c.Reason == "SourceKeyMissing":
		return progress{end: giveUp(reasonNoPrivateKey, "claim %s: %s", m.Claim, c.Message)}
	case c != nil && c.Status == metav1.ConditionFalse:
		return progress{waiting: fmt.Sprintf("the restore of claim %s waits: %s", m.Claim, c.Message)}
	}
	return progress{waiting: fmt.Sprintf("volume %s copies the backup of claim %s", v.Name, m.Claim), working: c != nil}
}

// mountTimeout is how long a node may take to mount an attached volume.
const mountTimeout = 15 * time.Minute

// evaluatePending notices a file system that cannot be mounted. Only events would say that.
func (p *pass) evaluatePending(run *v1alpha1.DrillRun, m *v1alpha1.DrillMember, pod *corev1.Pod) progress {
	attached := p.have.volumes[m.Restored].Spec.Attachment != nil
	// The kubelet creates the sandbox when the volumes are mounted, and pulls the image after that.
	mounting := slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReadyToStartContainers && c.Status == corev1.ConditionFalse
	})
	if run.Step == v1alpha1.DrillReplay && attached && mounting && p.now.Sub(pod.CreationTimestamp.Time) >= mountTimeout {
		return progress{end: fail("NotMountable", "the restored file system of claim %s was not mounted within %v; see the events of pod %s/%s",
			m.Claim, mountTimeout, pod.Namespace, pod.Name)}
	}
	return progress{waiting: movers.Waiting(pod)}
}

func hasEnded(pod *corev1.Pod) bool {
	_, ended := movers.Outcome(pod)
	return ended
}

// wasStopped reports whether a pod was evicted or lost its node before it had a result.
func wasStopped(pod *corev1.Pod) bool {
	report, ended := movers.Outcome(pod)
	disrupted := slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.DisruptionTarget && c.Status == corev1.ConditionTrue
	})
	return ended && (report.Reason == mover.ReasonInterrupted || disrupted && pod.Status.Phase == corev1.PodFailed)
}

func judgeComparison(m *v1alpha1.DrillMember, pod *corev1.Pod) *verdict {
	report, _ := movers.Outcome(pod)
	var result proof.Comparison
	switch err := report.Decode(&result); {
	case report.Reason == proof.ReasonUnreadable, report.Reason == mover.ReasonNotFound:
		return fail(proof.ReasonUnreadable, "the backup of claim %s cannot be compared: %s", m.Claim, report.Message)
	case report.Failed():
		return giveUp(reasonCannotCheck, "the restore of claim %s was not compared: %s", m.Claim, report.Message)
	case err != nil || result.Compared != uint64(m.Size):
		return giveUp(reasonCannotCheck, "pod %s has compared %d of %d bytes", pod.Name, result.Compared, m.Size)
	case result.Differs > 0:
		return fail("DataDiffers", "the restore of claim %s differs from its backup in %d bytes, first at offset %d", m.Claim, result.Differs, result.FirstAt)
	}
	return nil
}

const reasonCannotCheck = "CannotCheck"

func judgeCheck(run *v1alpha1.DrillRun, m *v1alpha1.DrillMember, pod *corev1.Pod) *verdict {
	var end corev1.ContainerStateTerminated
	for _, c := range pod.Status.ContainerStatuses {
		end = *cmp.Or(c.State.Terminated, &end)
	}
	var result proof.Check
	if end.ExitCode == 0 {
		_ = json.Unmarshal([]byte(end.Message), &result) // without a state it is no result
	}
	switch {
	case result.State == proof.FileSystemClean, result.State == proof.FileSystemUnformatted:
		return nil
	case result.State == proof.FileSystemDamaged:
		return fail("FileSystemDamaged", "the file system in the backup of claim %s has errors: %s", m.Claim, result.Detail)
	case result.State == proof.FileSystemNeedsReplay && run.Step == v1alpha1.DrillCheck:
		m.NeedsReplay = true
		return nil
	case result.State == proof.FileSystemNeedsReplay:
		return giveUp(reasonCannotCheck, "the log of the file system of claim %s is still dirty after a mount", m.Claim)
	}
	return giveUp(reasonCannotCheck, "the file system of claim %s was not checked: %s: %s", m.Claim, end.Reason, end.Message)
}
