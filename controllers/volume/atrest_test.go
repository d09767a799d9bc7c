package volume

import (
	"errors"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/scheme"
)

// reportKeys has the replicas that have not reported a key yet report this one.
func (b *bench) reportKeys(id string) {
	for i := range b.s.Volume.Status.Replicas {
		if r := &b.s.Volume.Status.Replicas[i]; r.KeyID == "" {
			r.KeyID = id
		}
	}
}

// listKeySecrets names the Secrets that the replicas mount.
func (b *bench) listKeySecrets() (names []string) {
	for _, d := range b.s.Deployments {
		for _, v := range d.Spec.Template.Spec.Volumes {
			if v.Name == "disk-keys" {
				names = append(names, v.Secret.SecretName)
			}
		}
	}
	return names
}

func newEncryptedBench(t *testing.T) *bench {
	b := newBench(t)
	b.s.Volume.Spec.EncryptionAtRest, b.s.diskKeys.ids = true, []string{"a"}
	b.serve()
	b.condition(v1alpha1.ConditionEncrypted, reasonStarting)
	b.reportKeys("a")
	b.settle()
	b.condition(v1alpha1.ConditionEncrypted, "Encrypted")
	return b
}

// Nothing restarts or moves before there is a key. Then the volume always has three replicas.
func TestEncryptExistingVolume(t *testing.T) {
	b := newBench(t)
	b.serve()
	b.s.Volume.Spec.AtRest = v1alpha1.AtRest{EncryptionAtRest: true, EncryptionKeySecret: "mine"}
	b.reportKeys(v1alpha1.KeyIDNone)
	for reason, keys := range map[string]diskKeys{reasonKeySecretMissing: {}, reasonKeySecretUnusable: {unusable: errors.New("too short")}} {
		b.s.diskKeys = keys
		b.settle()
		b.condition(v1alpha1.ConditionEncrypted, reason)
		if b.wantIDs("r0 r1 r2", ""); b.listKeySecrets() != nil {
			t.Fatal("a replica is restarted without a key")
		}
	}
	b.s.diskKeys = diskKeys{ids: []string{"a"}}
	for _, want := range [][2]string{{"r0 r1 r2 r3", ""}, {"r1 r2 r3", "r0"}, {"r1 r2 r3 r4", "r0"}, {"r2 r3 r4", "r0 r1"},
		{"r2 r3 r4 r5", "r0 r1"}, {"r3 r4 r5", "r0 r1 r2"}, {"r3 r4 r5", "r0 r1 r2"}} {
		b.settle()
		b.wantIDs(want[0], want[1])
		b.condition(v1alpha1.ConditionEncrypted, v1alpha1.ReasonEncrypting) // the old extents still exist
		b.target()
		b.reportKeys("a")
	}
}

func TestNewVolumeWaitsForItsKey(t *testing.T) {
	b := newBench(t)
	b.s.Volume.Spec.AtRest = v1alpha1.AtRest{EncryptionAtRest: true, EncryptionKeySecret: "mine"}
	if b.settle(); b.listKeySecrets() != nil {
		t.Fatal("a replica starts without a key")
	}
	b.s.diskKeys.ids = []string{"a"}
	if b.settle(); len(b.listKeySecrets()) != 3 {
		t.Errorf("replicas mount %v", b.listKeySecrets())
	}
}

// A running replica has its data key. It must not get a Secret that lacks its key.
func TestMoveToAnotherSecret(t *testing.T) {
	b := newEncryptedBench(t)
	b.s.Volume.Spec.EncryptionKeySecret, b.s.diskKeys.ids = "other", []string{"b"}
	b.settle()
	b.condition(v1alpha1.ConditionEncrypted, v1alpha1.ReasonKeyMissing)
	if slices.Contains(b.listKeySecrets(), "other") {
		t.Fatal("a replica is restarted without its key")
	}
	b.s.diskKeys.ids = []string{"b", "a"}
	b.settle()
	b.condition(v1alpha1.ConditionEncrypted, v1alpha1.ReasonKeyChanges)
	if b.wantIDs("r0 r1 r2", ""); !slices.Contains(b.listKeySecrets(), "other") {
		t.Error("no replica gets the new Secret")
	}
}

func TestSleepingVolumeChangesItsKey(t *testing.T) {
	b := newEncryptedBench(t)
	b.s.Volume.Spec.SleepAfter = &metav1.Duration{Duration: v1alpha1.MinSleepAfter}
	b.s.Volume.Status.Sleep = &v1alpha1.VolumeSleep{Phase: v1alpha1.PhaseAsleep}
	b.s.Volume.CreationTimestamp = metav1.NewTime(b.s.Now)
	b.s.Volume.Status.Size, b.s.Pods = &b.s.Volume.Spec.Size, nil
	clear(b.s.Deployments)
	b.settleStops()
	b.wantPhase(v1alpha1.PhaseAsleep, "")
	b.s.diskKeys.ids = []string{"b", "a"}
	b.settleStops()
	b.wantPhase(v1alpha1.PhaseWaking, "Encryption")
}

func TestLostDefaultSecretIsNotCreatedAgain(t *testing.T) {
	encrypted := v1alpha1.VolumeSpec{AtRest: v1alpha1.AtRest{EncryptionAtRest: true}}
	for id, created := range map[string]bool{"": true, v1alpha1.KeyIDNone: true, "a": false} {
		c := fake.NewClientBuilder().WithScheme(scheme.New()).WithObjects(&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "other"}, Spec: encrypted,
			Status: v1alpha1.VolumeStatus{Replicas: []v1alpha1.VolumeReplica{{ID: "r0", KeyID: id}}}}).Build()
		s := &State{Volume: &v1alpha1.Volume{Spec: encrypted}}
		if err := (gatherer{cache: c, api: c}).readDiskKeys(t.Context(), s); err != nil || (s.diskKeys.fresh != "") != created {
			t.Errorf("another volume has the key %q: %v, a new key: %v", id, err, s.diskKeys.fresh != "")
		}
	}
}

// proposesDiskKey reports whether the default Secret would be created if it were missing.
func proposesDiskKey(t *testing.T, b *bench) bool {
	t.Helper()
	objects := fake.NewClientBuilder().WithScheme(scheme.New()).WithObjects(b.s.Volume.DeepCopy())
	for _, d := range b.s.Deployments {
		objects.WithObjects(&d)
	}
	c, s := objects.Build(), &State{Volume: b.s.Volume}
	if err := (gatherer{cache: c, api: c, namespace: b.settings.Namespace}).readDiskKeys(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	return s.diskKeys.fresh != ""
}

// A replica creates its extent some seconds before its target reports the key.
func TestUnreportedExtentsGetNoNewKey(t *testing.T) {
	b := newBench(t)
	b.s.Volume.Spec.EncryptionAtRest, b.s.diskKeys.ids = true, []string{"a"}
	b.serve()
	if proposesDiskKey(t, b) {
		t.Error("a new cask-disk-key is created although replicas have had the lost one")
	}
}

// The replicas of a volume that is to be encrypted have not reported a key either.
func TestPlainReplicasGetTheFirstKey(t *testing.T) {
	b := newBench(t)
	b.serve()
	b.s.Volume.Spec.EncryptionAtRest = true
	if !proposesDiskKey(t, b) {
		t.Error("cask-disk-key is not created")
	}
}

// The extent of a replica that was replaced earlier waits for its deletion while its node is down.
func TestReplacedReplicaMayBePlain(t *testing.T) {
	b := newEncryptedBench(t)
	st := &b.s.Volume.Status
	b.s.Nodes = append(b.s.Nodes, testNode("down", corev1.ConditionFalse))
	st.Replicas = append(st.Replicas, v1alpha1.VolumeReplica{ID: "r9", Node: "down", Pool: "pool", Leaving: LeavingNodeLost, Releasing: true})
	b.settle()
	b.condition(v1alpha1.ConditionEncrypted, v1alpha1.ReasonEncrypting)
	b.wantIDs("r0 r1 r2", "r9")
	b.s.Volume.Status.Replicas[3].Released = true
	b.settle()
	b.condition(v1alpha1.ConditionEncrypted, "Encrypted")
}
