package controller

import (
	"testing"

	"google.golang.org/grpc/codes"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestNoAttachmentOfWithheldVolume(t *testing.T) {
	for _, phase := range []string{v1alpha1.PhaseStandby, v1alpha1.PhaseSuperseded, v1alpha1.PhaseDemoting} {
		f := newFixture(t, append(nodes(), made(func(v *v1alpha1.Volume) { v.Labels = map[string]string{v1alpha1.LabelStandby: phase} }))...)
		_, err := f.ControllerPublishVolume(t.Context(), publishRequest("a"))
		f.wantError(err, codes.FailedPrecondition, "kubectl cask promote")
	}
}

// A pod can wait for a claim before the operator has withheld its volume.
func TestNoFirstAttachmentAtStandby(t *testing.T) {
	for what, c := range map[string]struct {
		namespace, role, phase, app, createdBy, unused string
		refused                                        bool
	}{
		"selected":            {"shop", v1alpha1.RolePrimary, v1alpha1.PhaseStandby, "db", "", v1alpha1.UnusedYet, true},
		"created by it":       {"shop", v1alpha1.RoleStandby, v1alpha1.PhasePromoting, "web", "db", v1alpha1.UnusedYet, true},
		"no status yet":       {"shop", v1alpha1.RoleStandby, "", "db", "", v1alpha1.UnusedYet, true},
		"not selected":        {"shop", v1alpha1.RoleStandby, v1alpha1.PhaseStandby, "web", "", v1alpha1.UnusedYet, false},
		"used before":         {"shop", v1alpha1.RoleStandby, v1alpha1.PhaseStandby, "db", "db", "", false},
		"promoted":            {"shop", v1alpha1.RoleStandby, v1alpha1.PhasePrimary, "db", "db", v1alpha1.UnusedYet, false},
		"a new primary":       {"shop", v1alpha1.RolePrimary, "", "db", "", v1alpha1.UnusedYet, false},
		"of other namespaces": {"other", v1alpha1.RoleStandby, v1alpha1.PhaseStandby, "db", "db", v1alpha1.UnusedYet, false},
	} {
		t.Run(what, func(t *testing.T) {
			pvc := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data",
				Labels: map[string]string{"app": c.app}, Annotations: map[string]string{v1alpha1.AnnotationStandbyOf: c.createdBy}}}
			r := &v1alpha1.Replication{ObjectMeta: metav1.ObjectMeta{Namespace: c.namespace, Name: "db"}, Status: v1alpha1.ReplicationStatus{Phase: c.phase},
				Spec: v1alpha1.ReplicationSpec{Role: c.role, Selector: metav1.LabelSelector{MatchLabels: map[string]string{"app": "db"}}}}
			f := newFixture(t, append(nodes(), pvc, r, made(func(v *v1alpha1.Volume) {
				v.Spec.Claim, v.Annotations = "shop/data", map[string]string{v1alpha1.AnnotationUnused: c.unused}
			}))...)
			if _, err := f.ControllerPublishVolume(t.Context(), publishRequest("a")); c.refused {
				f.wantError(err, codes.FailedPrecondition, "standby of Replication db")
			} else if err != nil {
				t.Error(err)
			}
		})
	}
}
