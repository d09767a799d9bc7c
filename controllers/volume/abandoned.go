package volume

import (
	"fmt"
	"time"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// The provisioner forgets a volume if it restarts while the claim is deleted. Without a
// PersistentVolume, nothing else would delete it. A missing claim alone proves nothing: it may be
// retained, or not restored yet. So the operator deletes only Volumes that it knew to be new and
// has never seen bound. status.provisioning records that with the object's UID, which makes a
// restored copy of it invalid.

const (
	// recheckClaim is how often a claim is read until it is bound. Claims are not watched.
	recheckClaim = 5 * time.Second
	// provisionTime lets a running provisioner create the PersistentVolume of a new Volume.
	provisionTime = 20 * time.Second
)

// provisioning reports whether a Volume is known to be new and was never bound.
func provisioning(v *v1alpha1.Volume) bool {
	return v.Status.Provisioning != "" && v.Status.Provisioning == string(v.UID)
}

// trackProvisioning maintains status.provisioning.
func (p *pass) trackProvisioning() {
	attachedOnce := p.Volume.Generation > 1 // each attachment changes the spec
	switch {
	case p.Past.Bound, attachedOnce, p.Volume.InUse(), p.Volume.InBin():
		p.want.Provisioning = ""
	case p.Past.Pending && len(p.want.Replicas) == 0, provisioning(p.Volume):
		p.want.Provisioning = string(p.Volume.UID)
		p.again(recheckClaim)
	default:
		p.want.Provisioning = ""
	}
}

// removeAbandoned reports whether the volume is new and has lost its claim, and deletes it then.
// It follows recoverReplicas, so a volume without replicas is new here.
func (p *pass) removeAbandoned() bool {
	v := p.Volume
	_, provisioned := claimUID(v)
	searchedInVain := provisioned && p.Past.Uncertain && p.Past.Evidence == "" // the claim was gone at first sight
	unused := searchedInVain || p.want.Provisioning != ""
	if !p.ClaimGone || !unused || v.DeletionTimestamp != nil || v.Annotations[v1alpha1.AnnotationBinRecord] != "" {
		return false
	}
	if len(p.want.Replicas) == 0 || p.passed(v.CreationTimestamp.Time, provisionTime) {
		p.plan.Delete = append(p.plan.Delete, v)
		p.plan.Events = append(p.plan.Events, Event{Reason: "ClaimGone", Message: fmt.Sprintf(
			"claim %s was deleted before volume %s was bound to it; the volume was never used and is deleted too", v.Spec.Claim, v.Name)})
	}
	return true
}
