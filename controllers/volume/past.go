package volume

import (
	"context"
	"errors"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/bin"
)

// Past is what other objects show about the history of a Volume. It is gathered while the
// volume has no replicas or its claim is not bound. The zero value describes a new volume.
type Past struct {
	// Uncertain says that nothing proves the volume to be new, so the pools must be searched.
	Uncertain bool
	// Evidence names what shows that the volume existed before. Empty when nothing does.
	Evidence string
	// Pending says that the claim which the volume is named after exists and is not bound.
	Pending bool
	// Bound says that this claim is bound, or that the volume has a PersistentVolume.
	Bound bool
	// Attached lists the nodes of the spec to which Kubernetes has attached the volume.
	Attached []string

	mounted []string // the same for the clients of a share
}

// claimUID returns the UID of the claim that the provisioner named a Volume after.
func claimUID(v *v1alpha1.Volume) (uid string, provisioned bool) {
	uid, named := strings.CutPrefix(v.Name, "pvc-")
	return uid, named && strings.Contains(v.Spec.Claim, "/")
}

// readPast reads past the cache: a claim that the cache does not have yet is not gone.
func (g gatherer) readPast(ctx context.Context, s *State) error {
	v := s.Volume
	placed := len(v.Status.Replicas) > 0
	if placed && v.Status.Provisioning == "" {
		return nil
	}
	if err := g.readClaim(ctx, s); err != nil {
		return err
	}
	if _, provisioned := claimUID(v); provisioned && s.ClaimGone {
		pvs, err := g.listPersistentVolumes(ctx, v.Name)
		if err != nil {
			return err
		}
		s.Past.Bound = len(pvs) > 0
	}
	if placed {
		return nil
	}
	if !s.Past.Pending && !provisioning(v) {
		s.Past.Uncertain, s.Past.Evidence = true, s.findEvidence()
	}
	var errs [2]error
	s.Past.Attached, errs[0] = g.listAttachedNodes(ctx, v.BlockHandle(), v.Attachments())
	s.Past.mounted, errs[1] = g.listAttachedNodes(ctx, v.Name, v.Spec.Clients.Attachments())
	return errors.Join(errs[:]...)
}

// listAttachedNodes returns the nodes of those attachments that have a VolumeAttachment.
func (g gatherer) listAttachedNodes(ctx context.Context, handle string, all []v1alpha1.VolumeAttachment) (nodes []string, err error) {
	for _, a := range all {
		var va storagev1.VolumeAttachment
		if err := g.api.Get(ctx, attachmentKey(handle, a.Node), &va); err == nil {
			nodes = append(nodes, a.Node)
		} else if client.IgnoreNotFound(err) != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// readClaim finds the state of the volume's claim. A claim of the same name with another UID is
// another claim.
func (g gatherer) readClaim(ctx context.Context, s *State) error {
	namespace, name, ok := strings.Cut(s.Volume.Spec.Claim, "/")
	if !ok {
		return nil
	}
	var claim corev1.PersistentVolumeClaim
	err := g.api.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, &claim)
	if client.IgnoreNotFound(err) != nil {
		return err
	}
	s.reclaimable.forbidden, _ = bin.Skips(&claim)
	switch uid, provisioned := claimUID(s.Volume); {
	case err != nil, provisioned && uid != string(claim.UID):
		s.ClaimGone = true
	case provisioned:
		s.Past.Bound = claim.Spec.VolumeName != ""
		s.Past.Pending = !s.Past.Bound
	}
	return nil
}

// attachmentKey is the name that Kubernetes gives to the VolumeAttachment of a volume and a node.
func attachmentKey(handle, node string) client.ObjectKey {
	return client.ObjectKey{Name: resources.AttachmentName(handle, node)}
}

// findEvidence names something that a new volume would not have.
func (s *State) findEvidence() string {
	v := s.Volume
	_, provisioned := claimUID(v)
	_, stamped := v.Annotations[v1alpha1.AnnotationRequested]
	unused := v.Annotations[v1alpha1.AnnotationUnused]
	placed := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionPlaced)
	switch {
	case s.Past.Bound:
		return "it has a PersistentVolume"
	case unused != "" && unused != v1alpha1.UnusedYet, provisioned && len(v.Users()) > 0, v.Annotations[v1alpha1.AnnotationFenced] != "":
		return "a node has used it"
	case provisioned && !stamped, v.Recreated():
		return "it was requested before this object was created"
	case s.hasRestoredObjects():
		return "its Deployments or Services were restored"
	case placed != nil && placed.Reason == v1alpha1.ReasonPlacementLost, v.Annotations[v1alpha1.AnnotationReplicas] != "",
		v.Status.State == "" && slices.Contains(v.Finalizers, v1alpha1.FinalizerData): // the operator writes the state first
		return "its object was restored or lost its status"
	}
	return ""
}

// hasRestoredObjects looks for objects without an owner, as backup tools restore them.
func (s *State) hasRestoredObjects() bool {
	for _, d := range s.Deployments {
		if metav1.GetControllerOf(&d) == nil {
			return true
		}
	}
	for _, svc := range s.Services {
		if metav1.GetControllerOf(&svc) == nil {
			return true
		}
	}
	return false
}
