package controller

import (
	"context"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// checkNotForStandby keeps a new volume empty for a Replication that will make it a standby. A pod
// that waits for the claim is faster than the operator's label, and would begin an empty database.
func (s *Server) checkNotForStandby(ctx context.Context, v *v1alpha1.Volume) error {
	namespace, name, claimed := strings.Cut(v.Spec.Claim, "/")
	if !claimed || v.Annotations[v1alpha1.AnnotationUnused] != v1alpha1.UnusedYet || v.Spec.Source != nil {
		return nil
	}
	var all v1alpha1.ReplicationList
	if err := s.opt.Client.List(ctx, &all, client.InNamespace(namespace)); err != nil && !meta.IsNoMatchError(err) {
		return fromAPI(client.IgnoreNotFound(err), "list the Replications of namespace "+namespace)
	}
	for i := range all.Items {
		r, pvc := &all.Items[i], new(corev1.PersistentVolumeClaim)
		if !follows(r) {
			continue
		}
		if err := s.opt.Client.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, pvc); err != nil {
			return fromAPI(client.IgnoreNotFound(err), "get the claim "+v.Spec.Claim)
		}
		selector, invalid := metav1.LabelSelectorAsSelector(&r.Spec.Selector)
		if pvc.Annotations[v1alpha1.AnnotationStandbyOf] == r.Name || invalid == nil && selector.Matches(labels.Set(pvc.Labels)) {
			return status.Errorf(codes.FailedPrecondition, "claim %s is to be a standby of Replication %s; "+
				"to use it here, run kubectl cask promote, or leave it out of the selector", v.Spec.Claim, r.Name)
		}
	}
	return nil
}

// follows reports whether a Replication takes the data of its claims from another site.
func follows(r *v1alpha1.Replication) bool {
	switch r.Status.Phase {
	case "":
		return r.Spec.Role == v1alpha1.RoleStandby
	case v1alpha1.PhaseStandby, v1alpha1.PhasePromoting, v1alpha1.PhaseResyncing, v1alpha1.PhaseSuperseded:
		return true
	}
	return false
}
