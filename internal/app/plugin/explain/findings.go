package explain

import (
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Finding is one thing that is not as it should be.
type Finding struct {
	Problem string // a sentence: object and cause
	Next    string // what to do
}

// Findings judges the facts, the most telling first; none when all is well.
func Findings(f *Facts) []Finding {
	var all []Finding
	for _, rule := range []func(*Facts) []Finding{
		claimFindings, binFindings, deletionFindings, objectFindings, placementFindings, sleepFindings, servingFindings,
		replicaFindings, drainFindings, settledFindings, exposedFindings, uncleanFindings, damageFindings, differFindings, secretFindings, peerFindings, encryptionFindings, attachmentFindings,
		shareFindings, hostFindings, uploadFindings, proofFindings,
		rollbackFindings, sourceFindings,
		replicationFindings,
		growthFindings, recoveryFindings,
	} {
		all = append(all, rule(f)...)
	}
	return all
}

func one(next, problem string, args ...any) []Finding {
	return []Finding{{Problem: fmt.Sprintf(problem, args...), Next: next}}
}

func (f *Facts) age(t time.Time) string {
	if t.IsZero() {
		return "unknown time"
	}
	return duration.HumanDuration(f.Now.Sub(t))
}

// claimFindings is about a claim that has no volume.
func claimFindings(f *Facts) []Finding {
	pvc := f.Claim
	if pvc == nil || f.Volume != nil {
		return nil
	}
	if f.PV != nil && (f.PV.Spec.CSI == nil || f.PV.Spec.CSI.Driver != v1alpha1.DriverName) {
		return one("use the tools of that driver", "PersistentVolume %s does not belong to Cask.", f.PV.Name)
	}
	if f.PV != nil {
		return one("run `kubectl cask recover`; its extents are still in the pools unless the claim was deleted",
			"PersistentVolume %s exists, but its Volume is gone.", f.PV.Name)
	}
	class := "(none)"
	if pvc.Spec.StorageClassName != nil {
		class = *pvc.Spec.StorageClassName
	}
	switch {
	case f.Class == nil:
		return one("create the StorageClass, or a claim that names another (`kubectl get storageclass`)",
			"The claim asks for StorageClass %s, which does not exist.", class)
	case f.Class.Provisioner != v1alpha1.DriverName:
		return one("use a StorageClass with provisioner "+v1alpha1.DriverName,
			"StorageClass %s belongs to %s, not to Cask.", class, f.Class.Provisioner)
	case waits(f.Class) && len(f.Consumers) == 0:
		return one("start a pod that uses the claim; the volume is created then", "The claim is waiting for its first consumer, but no pod uses it.")
	}
	if e := f.lastWarning(pvc.Name); e != nil {
		return one("see the message", "The volume could not be created: %s: %s", e.Reason, oneLine(e.Message))
	}
	return one("see "+f.quoteKubectl("logs deploy/cask-csi-controller --all-containers"),
		"The claim has been waiting for a volume for %s.", f.age(pvc.CreationTimestamp.Time))
}

func waits(c *storagev1.StorageClass) bool {
	return c.VolumeBindingMode != nil && *c.VolumeBindingMode == storagev1.VolumeBindingWaitForFirstConsumer
}

func (f *Facts) lastWarning(about string) *corev1.Event {
	for i := len(f.Events) - 1; i >= 0; i-- {
		if e := &f.Events[i]; e.Type == corev1.EventTypeWarning && e.InvolvedObject.Name == about {
			return e
		}
	}
	return nil
}

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

// condition returns a condition of the volume when it has this status.
func (f *Facts) condition(typ string, status metav1.ConditionStatus) *metav1.Condition {
	if f.Volume == nil {
		return nil
	}
	c := meta.FindStatusCondition(f.Volume.Status.Conditions, typ)
	if c == nil || c.Status != status {
		return nil
	}
	return c
}

// deleting reports whether the volume is on its way out; one whose deletion is
// refused works like any other.
func (f *Facts) deleting() bool {
	return f.Volume.DeletionTimestamp != nil && f.condition(v1alpha1.ConditionDeleting, metav1.ConditionFalse) == nil
}

func deletionFindings(f *Facts) []Finding {
	if f.Volume == nil || f.Volume.DeletionTimestamp == nil || f.Volume.Retired() {
		return nil
	}
	if !f.deleting() {
		return one("nothing while the data is needed: the volume works as before and can be attached; Kubernetes cannot undo a deletion",
			"The Volume was deleted %s ago, but the deletion is on hold: %s", f.age(f.Volume.DeletionTimestamp.Time), f.condition(v1alpha1.ConditionDeleting, metav1.ConditionFalse).Message)
	}
	var waiting []string
	for _, r := range f.Volume.Status.Replicas {
		if !r.Released {
			waiting = append(waiting, fmt.Sprintf("%s on node %s", r.ID, r.Node))
		}
	}
	since := f.age(f.Volume.DeletionTimestamp.Time)
	c := f.condition(v1alpha1.ConditionDeleting, metav1.ConditionTrue)
	switch {
	case c == nil:
		return one("check that the operator is running: "+f.quoteKubectl("get deploy cask-operator"),
			"The deletion of the volume was requested %s ago, but the operator has not started it.", since)
	case c.Reason == v1alpha1.ReasonReleasingExtents && len(waiting) > 0:
		return one("bring those nodes back, or remove them from the cluster permanently; the deletion then continues",
			"The volume has been in deletion for %s and is waiting for the extents of %s.", since, strings.Join(waiting, ", "))
	}
	return one("wait for what the message names", "The volume has been in deletion for %s: %s: %s", since, c.Reason, c.Message)
}

func placementFindings(f *Facts) []Finding {
	c := f.condition(v1alpha1.ConditionPlaced, metav1.ConditionFalse)
	if c == nil || f.Volume.AwaitsSearch() {
		return nil
	}
	if c.Reason == v1alpha1.ReasonQueued {
		return one("wait; older claims start first", "The volume is waiting for its turn to start: %s", c.Message)
	}
	if len(f.Volume.Status.Replicas) > 0 {
		return one("see `kubectl cask pools`; the replica is placed as soon as there is room", "An additional replica cannot be placed: %s: %s", c.Reason, c.Message)
	}
	return one("see `kubectl cask pools`; the volume is placed as soon as there is room", "The replicas cannot be placed: %s: %s", c.Reason, c.Message)
}

func servingFindings(f *Facts) []Finding {
	v := f.Volume
	if v == nil || len(v.Status.Replicas) == 0 || f.deleting() || resting(v) {
		return nil
	}
	if c := f.condition(v1alpha1.ConditionRecorded, metav1.ConditionFalse); c != nil {
		return one("follow the message", "The Volume's record differs from what its target wrote: %s", c.Message)
	}
	if v.Status.Refused != "" {
		return one("restore the latest status.voters, level, voterZones and localZone of the Volume, set status.epoch higher than every epoch that "+
			"the message names, and only then remove status.refused (`kubectl edit volume "+v.Name+" --subresource=status`)",
			"Targets reject the Volume's record to prevent data loss: %s", v.Status.Refused)
	}
	pod := f.targetPod()
	switch {
	case pod == nil && v.Status.Target.Address != "":
		return one("check that the operator is running, and see "+f.quoteKubectl("describe deploy "+v.Name+"-ctrl"), "There is no target pod, so the volume is not served.")
	case pod == nil:
		return one("wait a few seconds; if this persists, check that the operator is running", "The operator has not created the target yet.")
	case !podReady(pod):
		if why, next := f.podTrouble(pod); why != "" {
			return one(next, "The target pod %s is not serving: it %s.", pod.Name, why)
		}
	}
	if c := f.condition(v1alpha1.ConditionServing, metav1.ConditionFalse); c != nil {
		return one("applications wait and lose no data; see the replicas below", "I/O has been suspended for %s: %s: %s",
			f.age(c.LastTransitionTime.Time), c.Reason, c.Message)
	}
	return f.successorFindings(pod)
}

// successorFindings is about an update whose new target pod does not start.
func (f *Facts) successorFindings(serving *corev1.Pod) []Finding {
	for i := range f.Pods {
		p := &f.Pods[i]
		ended := p.DeletionTimestamp != nil || p.Status.Phase == corev1.PodFailed || p.Status.Phase == corev1.PodSucceeded
		if p == serving || ended || podReady(p) || p.Labels[v1alpha1.LabelRole] != v1alpha1.RoleTarget {
			continue
		}
		if why, next := f.podTrouble(p); why != "" {
			return one(next, "The target pod %s still serves, but its successor %s %s.", serving.Name, p.Name, why)
		}
	}
	return nil
}

// settledFindings is about what the spec asks for and is not yet so; replicas
// that are not in sync are found elsewhere.
func settledFindings(f *Facts) []Finding {
	c := f.condition(v1alpha1.ConditionSettled, metav1.ConditionFalse)
	if c == nil || f.deleting() || c.Reason == "ReplicaDoesNotVote" {
		return nil
	}
	next := "wait for what the message names"
	if c.Reason == "ZoneUnknown" || c.Reason == "SettingsRefused" {
		next = "follow the message"
	}
	return one(next, "The volume has not matched its spec for %s: %s: %s", f.age(c.LastTransitionTime.Time), c.Reason, c.Message)
}

func exposedFindings(f *Facts) []Finding {
	if f.Volume == nil || f.Volume.Status.Exposed == 0 {
		return nil
	}
	return one("set spec.consistency to quorum if that is too much to lose", "Up to %d acknowledged writes were on only one replica within the last seconds: "+
		"losing it would have lost them, as consistency one allows.", f.Volume.Status.Exposed)
}

func uncleanFindings(f *Facts) []Finding {
	c := f.condition(v1alpha1.ConditionPrefix, metav1.ConditionFalse)
	if c == nil {
		return nil
	}
	return one("delete the pods that had it mounted before, so that it is attached again: their I/O fails until then; "+
		"then check the application's data (fsck, the database's own check), or restore a backup",
		"The volume was reopened after an unclean stop and may be missing unflushed writes: %s", c.Message)
}

func damageFindings(f *Facts) []Finding {
	c := f.condition(v1alpha1.ConditionIntact, metav1.ConditionFalse)
	if c == nil {
		return nil
	}
	return one("check the disk of that replica's node; a replica that cannot be repaired in place must be replaced",
		"Blocks cannot be read: %s", c.Message)
}

func secretFindings(f *Facts) []Finding {
	c := f.condition(v1alpha1.ConditionSecret, metav1.ConditionFalse)
	if c == nil {
		return nil
	}
	return one("correct the Secret; it is checked every few seconds", "Hosts cannot authenticate: %s.", c.Message)
}

func peerFindings(f *Facts) []Finding {
	c := f.condition(v1alpha1.ConditionPeers, metav1.ConditionFalse)
	if c == nil {
		return nil
	}
	return one("wait: the operator replaces the volume's pods one at a time; if this persists, follow the message",
		"Target and replicas do not require their peers to have the volume's key yet: %s.", c.Message)
}

func attachmentFindings(f *Facts) []Finding {
	v := f.Volume
	if v == nil || f.deleting() {
		return nil
	}
	if fenced := v.Annotations[v1alpha1.AnnotationFenced]; fenced != "" {
		return one("the application moves to another node, or gets the volume back when the node returns",
			"The attachment was withdrawn from a failed node: %s.", fenced)
	}
	a := v.Spec.Attachment
	if a == nil {
		return nil
	}
	var all []Finding
	for _, p := range f.Consumers {
		if !v.Spec.Share && p.Spec.NodeName != "" && p.Spec.NodeName != a.Node && p.Status.Phase == corev1.PodPending {
			all = append(all, one("stop the pod that uses it there, or schedule both pods on one node: only one node at a time can use the volume",
				"Pod %s is waiting on node %s, but the volume is attached to node %s.", p.Name, p.Spec.NodeName, a.Node)...)
		}
	}
	if n := f.node(a.Node); n != nil {
		if since, bad := notReadySince(n); bad {
			all = append(all, one("wait for the node to return, or for the operator to withdraw the attachment (a few seconds)",
				"The volume is attached to node %s, which has not been ready for %s.", a.Node, f.age(since))...)
		}
	}
	return all
}
