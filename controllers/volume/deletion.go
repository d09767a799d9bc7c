package volume

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// retryDeletion is how often a refused deletion is checked again. PersistentVolumes are not
// watched.
const retryDeletion = 30 * time.Second

// decideDeletion takes a deleted Volume apart, one stage at a time. It reports
// false while deletion is refused: the volume is then kept up like any other.
func (p *pass) decideDeletion() (done bool) {
	if !slices.Contains(p.Volume.Finalizers, v1alpha1.FinalizerData) {
		return true // nothing of ours left to account for
	}
	if !p.Volume.Releasing() { // from there on there is no way back
		if reason, message := p.refuseDeletion(); reason != "" {
			p.finding(v1alpha1.ConditionDeleting, metav1.ConditionFalse, reason, message)
			p.again(retryDeletion)
			return false
		}
	}
	p.want.State = v1alpha1.VolumeDeleting
	stages := []func() (string, string){p.stopTarget, p.stopReplicas, p.releaseExtents}
	for _, stage := range stages {
		if reason, message := stage(); reason != "" {
			p.finding(v1alpha1.ConditionDeleting, metav1.ConditionTrue, reason, message)
			return true
		}
	}
	p.plan.Finalize = new(bool)
	return true
}

// stays reports whether the volume keeps running: it was not deleted, or its deletion is refused.
func (p *pass) stays() bool {
	if p.Volume.DeletionTimestamp == nil {
		return true
	}
	reason, _ := p.refuseDeletion()
	return reason != "" && !p.Volume.Releasing()
}

// refuseDeletion says why the data must stay.
func (p *pass) refuseDeletion() (reason, message string) {
	name := p.Volume.Name
	switch {
	case p.Uninstalling:
		return "Uninstalling", fmt.Sprintf(
			"volume %s is kept: its CustomResourceDefinition is being deleted, and uninstalling does not delete data", name)
	case len(p.Volume.Users()) > 0:
		return "Attached", fmt.Sprintf(
			"volume %s is kept: it is attached to node %s; delete the pod that uses it, then its PersistentVolumeClaim", name, p.Volume.Users()[0].Node)
	}
	if p.PV != nil {
		if reason, message = whyPVKeepsData(p.PV); reason != "" {
			return reason, fmt.Sprintf("volume %s is kept: %s", name, message)
		}
	}
	if n := len(p.Snapshots); n > 0 {
		return v1alpha1.ReasonHasSnapshots, fmt.Sprintf("volume %s is kept for its snapshots, and deleted with the last one; there are %d, such as %s", name, n, slices.Min(p.Snapshots))
	}
	return "", ""
}

// whyPVKeepsData says why a PersistentVolume prevents the deletion of its volume's data. The
// reason is empty if it does not.
func whyPVKeepsData(pv *corev1.PersistentVolume) (reason, message string) {
	switch {
	case pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain:
		return "PersistentVolumeRetained", fmt.Sprintf(
			"the reclaim policy of PersistentVolume %s is Retain; delete the PersistentVolume first", pv.Name)
	case pv.Status.Phase != corev1.VolumeReleased && pv.Status.Phase != corev1.VolumeFailed:
		return "PersistentVolumeInUse", fmt.Sprintf(
			"PersistentVolume %s is %s%s; delete the claim, and this volume is deleted too", pv.Name, pv.Status.Phase, claimOf(pv))
	}
	return "", ""
}

// findKeepingPV returns the first PersistentVolume that keeps the volume's data, or else the first
// one. It returns nil if there is none.
func findKeepingPV(pvs []corev1.PersistentVolume) *corev1.PersistentVolume {
	for i := range pvs {
		if reason, _ := whyPVKeepsData(&pvs[i]); reason != "" {
			return &pvs[i]
		}
	}
	if len(pvs) == 0 {
		return nil
	}
	return &pvs[0]
}

func claimOf(pv *corev1.PersistentVolume) string {
	if c := pv.Spec.ClaimRef; c != nil {
		return fmt.Sprintf(" by PersistentVolumeClaim %s/%s", c.Namespace, c.Name)
	}
	return ""
}

func (p *pass) stopTarget() (reason, message string) {
	return p.stopRole(v1alpha1.RoleTarget, "StoppingTarget")
}

func (p *pass) stopReplicas() (reason, message string) {
	return p.stopRole(v1alpha1.RoleReplica, "StoppingReplicas")
}

// stopRole deletes the Deployments of a role and waits for their last pod.
func (p *pass) stopRole(role, reason string) (string, string) {
	waiting := false
	for _, d := range p.Deployments {
		if d.Spec.Template.Labels[v1alpha1.LabelRole] == role {
			waiting = true
			if d.DeletionTimestamp == nil {
				p.plan.Delete = append(p.plan.Delete, &d)
			}
		}
	}
	var pods []string
	for i := range p.Pods {
		pod := &p.Pods[i]
		if pod.Labels[v1alpha1.LabelRole] != role {
			continue
		}
		waiting = true
		where := pod.Name
		if p.onLostNode(pod) {
			where = fmt.Sprintf("%s (node %s is not ready: bring it back or remove it from the cluster)", pod.Name, pod.Spec.NodeName)
		}
		pods = append(pods, where)
	}
	if !waiting {
		return "", ""
	}
	slices.Sort(pods)
	return reason, fmt.Sprintf("waiting until the %s pods of volume %s are gone: %s", role, p.Volume.Name, strings.Join(pods, ", "))
}

// releaseExtents waits until the IO containers have deleted every extent, or
// the node that had it has left the cluster.
func (p *pass) releaseExtents() (reason, message string) {
	var waiting []string
	for _, r := range p.want.Replicas {
		inCluster := slices.ContainsFunc(p.Nodes, func(n corev1.Node) bool { return n.Name == r.Node })
		if !r.Released && inCluster {
			waiting = append(waiting, fmt.Sprintf("%s by %s on %s", r.ID, resources.IOCName(r.Pool), r.Node))
		}
	}
	if len(waiting) == 0 {
		return "", ""
	}
	return v1alpha1.ReasonReleasingExtents, fmt.Sprintf("waiting until the extents of volume %s are deleted: %s", p.Volume.Name, strings.Join(waiting, ", "))
}
