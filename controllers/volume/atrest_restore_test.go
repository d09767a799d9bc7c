package volume

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/replication"
)

// newAdoptedBench has an encrypted Volume that was restored without its status.
func newAdoptedBench(t *testing.T) *bench {
	b := restoredBench(t)
	b.s.Volume.Spec.EncryptionAtRest = true
	b.settle()
	b.condition(v1alpha1.ConditionRestored, reasonAdopted)
	return b
}

func TestAdoptedExtentsGetNoNewKey(t *testing.T) {
	if proposesDiskKey(t, newAdoptedBench(t)) {
		t.Error("a new cask-disk-key is created although the adopted extents need the lost one")
	}
}

// A replica that cannot open its extent reports no key, only its reason.
func TestWrongKeyAfterRestoreIsReported(t *testing.T) {
	b := newAdoptedBench(t)
	b.s.diskKeys.ids = []string{"other"}
	for i := range b.s.Volume.Status.Replicas {
		r := &b.s.Volume.Status.Replicas[i]
		r.State, r.Reason = v1alpha1.ReplicaFailed, replication.ErrKey.String()
	}
	b.settle()
	b.condition(v1alpha1.ConditionEncrypted, v1alpha1.ReasonKeyMissing)
}

func TestUpdatedIsFalseWhileReplicasAreOld(t *testing.T) {
	b := newEncryptedBench(t)
	meta.SetStatusCondition(&b.s.Volume.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionUpdated, Status: metav1.ConditionTrue, Reason: reasonUpdated})
	b.s.diskKeys = diskKeys{}
	b.settings.ReplicaLimits.CPU = resource.MustParse("33m")
	b.settle()
	p := &pass{State: b.s, settings: b.settings, want: &b.s.Volume.Status}
	for _, r := range p.want.Replicas {
		want := p.replicaDeployment(r)
		if have := b.s.Deployments[want.Name]; isOutdated(&have, want) && meta.IsStatusConditionTrue(p.want.Conditions, v1alpha1.ConditionUpdated) {
			t.Errorf("%s is outdated, and the condition Updated is True", want.Name)
		}
	}
}

// The extent of a replica that was replaced waits for its deletion while its node is down.
func TestReplacedReplicaDoesNotKeepVolumeAwake(t *testing.T) {
	b := newEncryptedBench(t)
	st := &b.s.Volume.Status
	b.s.Nodes = append(b.s.Nodes, testNode("down", corev1.ConditionFalse))
	st.Replicas = append(st.Replicas, v1alpha1.VolumeReplica{ID: "r9", Node: "down", Pool: "pool", KeyID: "a", Leaving: LeavingNodeLost, Releasing: true})
	b.s.Now = time.Now()
	b.s.Volume.Spec.SleepAfter = &metav1.Duration{Duration: v1alpha1.MinSleepAfter}
	st.Sleep = &v1alpha1.VolumeSleep{Phase: v1alpha1.PhaseAsleep, Since: metav1.NewTime(b.s.Now)}
	b.s.Volume.CreationTimestamp = metav1.NewTime(b.s.Now)
	st.Size, b.s.Pods = &b.s.Volume.Spec.Size, nil
	clear(b.s.Deployments)
	b.settleStops()
	b.wantPhase(v1alpha1.PhaseAsleep, "")

	b.s.diskKeys.ids = []string{"b", "a"}
	for i := range 3 {
		b.s.Volume.Status.Replicas[i].KeyID = "b"
	}
	b.settleStops()
	b.wantPhase(v1alpha1.PhaseAsleep, "")
}
