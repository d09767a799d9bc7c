package explain

import (
	"strings"
	"testing"
	"time"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestLocalityNotes(t *testing.T) {
	for want, change := range map[string]func(*v1alpha1.Volume){
		"":                      func(*v1alpha1.Volume) {},
		"only replica is on n1": func(v *v1alpha1.Volume) { v.Spec.Locality, v.Spec.PreferredNode = v1alpha1.LocalityStrict, "n1" },
		"node n2: it is cordoned": func(v *v1alpha1.Volume) {
			v.Status.Locality = &v1alpha1.VolumeLocality{Node: "n2", Message: "it is cordoned"}
		},
		"r0 has been moving to n2 for 5m": func(v *v1alpha1.Volume) {
			v.Status.Move = &v1alpha1.VolumeMove{Replica: "r0", Node: "n2", Requested: ago(5 * time.Minute)}
		},
		"r0 did not move to n2 5m ago: full": func(v *v1alpha1.Volume) {
			v.Status.Move = &v1alpha1.VolumeMove{Replica: "r0", Node: "n2", Ended: new(ago(5 * time.Minute)), Failed: "full"}
		},
		"No replica is on the attached node n2: the node has no room": func(v *v1alpha1.Volume) {
			v.Spec.Locality, v.Spec.Attachment = v1alpha1.LocalityReplica, &v1alpha1.VolumeAttachment{Node: "n2"}
		},
	} {
		v := &v1alpha1.Volume{Status: v1alpha1.VolumeStatus{State: v1alpha1.VolumeHealthy}}
		change(v)
		got := strings.Join(localityNotes(&Facts{Now: now, Volume: v}), "\n")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("the notes are %q, want %q in them", got, want)
		}
	}
}
