package controller

import (
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestNoAttachmentOfWithheldVolume(t *testing.T) {
	for _, phase := range []string{v1alpha1.PhaseStandby, v1alpha1.PhaseSuperseded, v1alpha1.PhaseDemoting} {
		f := newFixture(t, append(nodes(), made(func(v *v1alpha1.Volume) { v.Labels = map[string]string{v1alpha1.LabelStandby: phase} }))...)
		_, err := f.ControllerPublishVolume(t.Context(), publishRequest("a"))
		f.wantError(err, codes.FailedPrecondition, "kubectl cask promote")
	}
}
