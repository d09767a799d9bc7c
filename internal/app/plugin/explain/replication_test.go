package explain

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestReplicationFindings(t *testing.T) {
	for want, change := range map[string]func(*Facts){
		"":                           func(*Facts) {},
		"left from a Replication":    func(f *Facts) { f.Replication = nil },
		"cannot use the volume":      func(f *Facts) { f.Consumers = []corev1.Pod{{}} },
		"run kubectl cask promote -": func(f *Facts) { f.Now = f.Now.Add(time.Hour) },
		"not ready: NoSeries": func(f *Facts) {
			f.Replication.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: "NoSeries"}}
		},
	} {
		now := metav1.Now()
		f := &Facts{Now: now.Time, Volume: &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{v1alpha1.LabelStandby: v1alpha1.PhaseStandby}}},
			Replication: &v1alpha1.Replication{Status: v1alpha1.ReplicationStatus{Phase: v1alpha1.PhaseStandby,
				Point: &v1alpha1.ReplicationRound{ReplicationPoint: v1alpha1.ReplicationPoint{Time: &now}}}}}
		change(f)
		got := ""
		for _, finding := range replicationFindings(f) {
			got += finding.Problem + finding.Next
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("the findings are %q, want %q", got, want)
		}
	}
}
