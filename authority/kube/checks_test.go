package kube

import (
	"testing"
	"time"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/target"
)

// TestChecksOfTask: a task asks for a scrub until it is recorded, and its comparison does not make
// a user's answered request look new.
func TestChecksOfTask(t *testing.T) {
	obj := &v1alpha1.Volume{Spec: v1alpha1.VolumeSpec{Consistency: "quorum"}, Status: v1alpha1.VolumeStatus{
		State: v1alpha1.VolumeDegraded, Voters: []string{"r0", "r1"}, Replicas: []v1alpha1.VolumeReplica{{ID: "r0"}, {ID: "r1"}},
		Verification: &v1alpha1.VolumeVerification{Request: "old"}, Sleep: &v1alpha1.VolumeSleep{Phase: v1alpha1.PhaseAwake, Task: v1alpha1.TaskScrub}}}
	obj.Annotations = map[string]string{v1alpha1.AnnotationVerify: "old"}
	read := func() target.Settings {
		s, err := settingsOf(obj, "n0")
		must(t, err)
		return s
	}
	if s := read(); s.Verify != "" || !s.Scrub {
		t.Errorf("while a replica is not in sync: compare %q, scrub %v", s.Verify, s.Scrub)
	}
	obj.Status.State = v1alpha1.VolumeHealthy
	request := read().Verify
	verified(&obj.Status, &target.Verification{Request: request, Ended: time.Now()})
	recordScrub(&obj.Status)
	if s := read(); request == "" || s.Verify != request || s.Scrub || obj.Status.Verification.Request != "old" {
		t.Errorf("after %q: compare %q, scrub %v, answered %q", request, s.Verify, s.Scrub, obj.Status.Verification.Request)
	}
}
