package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/keys"
	"github.com/cask-storage/cask/internal/sys/diskkey"
)

// The parameters of a StorageClass that are "true" or absent.
const (
	encrypted    = "encryptionAtRest"
	deduplicated = "deduplication"
)

var keySecret = client.ObjectKey{Namespace: v1alpha1.Namespace, Name: v1alpha1.DefaultKeySecret}

// playEncryption encrypts a volume in use.
func (w *world) playEncryption() {
	w.makeRoom()
	a := w.addAppWith(pick(w, 1, 2, 3), pick(w, nil, []string{deduplicated})...)
	w.awaitService()
	w.operate(func() { w.encryptVolume(a) })
	for range 3 {
		w.run(pick(w, 0, 500*time.Millisecond, 2*time.Second))
		w.operate(w.rotateKey, w.pruneKeys, w.loseKeySecret, w.bounceOperator, w.toggleApp, func() { w.restartPartOf(a) })
	}
	if disturb := pick(w, nil, nil, w.editVolume, w.replaceNode); disturb != nil {
		a.minVoters = 0 // these may cost a vote
		w.operate(disturb)
	}
	w.awaitService()
	a.minVoters = 0
}

// playKeys creates an encrypted volume, and changes and loses its key.
func (w *world) playKeys(background []func()) {
	w.makeRoom()
	a := w.addAppWith(pick(w, 1, 2, 3), pick(w, []string{encrypted}, []string{encrypted, deduplicated})...)
	w.await("an encrypted volume gets no extent", func() string {
		if a.volume == "" || !w.anyExtent(a, func(c content) bool { return c.Format.isEncrypted() }) {
			return a.claim + " waits"
		}
		return ""
	})
	w.operate(w.loseKeySecret, w.rotateKey) // before the replicas have reported their key
	w.operate(append(background, w.pruneKeys)...)
	w.awaitService()
	for range 2 {
		w.operate(w.rotateKey)
		w.operate(w.loseKeySecret, pick(w, background...))
		w.run(pick(w, 0, remountTime, remountTime+reportInterval))
		w.operate(w.pruneKeys)
		w.operate(func() { w.restartPartOf(a) })
	}
	w.operate(w.pruneKeys, func() { w.restoreObjects(func(*v1alpha1.Volume) { w.loseKeySecret() }) })
}

// addAppWith creates an application whose class has these parameters.
func (w *world) addAppWith(replicas int, parameters ...string) *app {
	a := &app{claim: w.newName("app"), runs: true}
	w.note("%s is created, replicas: %d, with %v", a.claim, replicas, parameters)
	class := &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: a.claim}, Provisioner: v1alpha1.DriverName,
		Parameters: map[string]string{"replicas": fmt.Sprint(replicas), "sleepAfter": "never"}}
	for _, name := range parameters {
		class.Parameters[name] = "true"
	}
	claim := newClaim(a.claim, replicas)
	claim.Spec.StorageClassName = &class.Name
	w.must(w.api.Create(w.Context(), class))
	w.must(w.api.Create(w.Context(), claim))
	a.encrypted, a.deduplicated = slices.Contains(parameters, encrypted), slices.Contains(parameters, deduplicated)
	w.apps = append(w.apps, a)
	return a
}

// encryptVolume needs a volume that is healthy.
func (w *world) encryptVolume(a *app) {
	w.note("%s is to be encrypted", a.claim)
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: a.volume}}
	w.patch(v, `{"spec":{"encryptionAtRest":true}}`)
	a.encrypted, a.minVoters = true, int(v.Spec.Replicas)
}

func (w *world) restartPartOf(a *app) {
	if v := new(v1alpha1.Volume); w.find("", a.volume, v) {
		w.deletePodsOf(w.anyPart(v))
	}
}

// changeKeys runs a command of kubectl cask keys. It may refuse.
func (w *world) changeKeys(name string, command func(*keys.State) error) {
	s, err := keys.Read(w.Context(), w.api, keySecret)
	if !apierrors.IsNotFound(err) {
		w.must(err)
		err = command(s)
	}
	w.note("keys %s returns %v", name, err)
}

func (w *world) rotateKey() {
	key, err := diskkey.ParseKey([]byte(diskkey.Generate()))
	w.must(err)
	w.changeKeys("rotate", func(s *keys.State) error { return s.Rotate(w.Context(), w.api, key) })
}

func (w *world) pruneKeys() {
	w.changeKeys("prune", func(s *keys.State) error { return s.Prune(w.Context(), w.api) })
}

// loseKeySecret deletes the default Secret. A person has a copy, and restores it later.
func (w *world) loseKeySecret() {
	missing, s := pick(w, time.Second, 4*time.Second), new(corev1.Secret)
	err := w.api.Get(w.Context(), keySecret, s)
	if w.must(client.IgnoreNotFound(err)); err != nil {
		return
	}
	w.note("the Secret %s is deleted for %v", s.Name, missing)
	w.remove(s)
	w.savedKeys, w.keysBack = &corev1.Secret{ObjectMeta: system(s.Name), Type: s.Type, Data: s.Data}, time.Now().Add(missing)
}

// restoreKeySecret leaves a new Secret as it is. The operator may create one that no extent misses.
func (w *world) restoreKeySecret() {
	if w.savedKeys == nil || time.Now().Before(w.keysBack) {
		return
	}
	err := w.api.Create(w.Context(), w.savedKeys)
	w.must(client.IgnoreAlreadyExists(err))
	w.note("the restore of the Secret %s returns %v", w.savedKeys.Name, err)
	w.savedKeys = nil
}

// readKeys returns nothing while the default Secret is missing.
func (w *world) readKeys(from client.Reader) diskkey.Ring {
	var s corev1.Secret
	w.must(client.IgnoreNotFound(from.Get(w.Context(), keySecret, &s)))
	ring, _ := diskkey.Parse(s.Data)
	return ring
}

// readFormat returns nothing if the replica has no extent.
func (w *world) readFormat(v *v1alpha1.Volume, r v1alpha1.VolumeReplica) format {
	n := w.node(r.Node)
	if n == nil {
		return format{}
	}
	return n.readExtent(w.Context(), v.Name+"-"+r.ID).Format
}

// checkAtRest asks the API server before it fails: the caches of Secrets and Volumes lag behind each other.
func (w *world) checkAtRest(a *app) {
	if a.volume == "" || !a.encrypted && !a.deduplicated || w.findAtRestFault(w.cached, a) == "" {
		return
	}
	if fault := w.findAtRestFault(w.api, a); fault != "" {
		w.fail("%s: %s", a.claim, fault)
	}
}

// findAtRestFault compares the Volume and the Secret with what the extents really are.
func (w *world) findAtRestFault(from client.Reader, a *app) string {
	var v v1alpha1.Volume
	w.must(client.IgnoreNotFound(from.Get(w.Context(), client.ObjectKey{Name: a.volume}, &v)))
	if len(v.Status.Voters) < a.minVoters {
		return fmt.Sprintf("its encryption leaves only the voters %v of %d", v.Status.Voters, a.minVoters)
	}
	ring, claimed := w.readKeys(from), meta.IsStatusConditionTrue(v.Status.Conditions, v1alpha1.ConditionEncrypted)
	for _, r := range v.Status.Replicas {
		f := w.readFormat(&v, r)
		_, known := ring.Find(f.KeyID)
		needsKey := f.isEncrypted() && !r.Releasing
		switch {
		case claimed && f.KeyID == v1alpha1.KeyIDNone:
			return fmt.Sprintf("the condition %s is True, and replica %s is not encrypted", v1alpha1.ConditionEncrypted, r.ID)
		case needsKey && ring != nil && !known:
			return fmt.Sprintf("replica %s needs key %s, and the Secret has only %s", r.ID, f.KeyID, strings.Join(ring.IDs(), ", "))
		case f.KeyID != "" && f.Deduplicates != a.deduplicated:
			return fmt.Sprintf("replica %s deduplicates: %v", r.ID, f.Deduplicates)
		}
	}
	return ""
}

// atRestProblem says what is left to do for encryption, and to report for deduplication.
func (w *world) atRestProblem(a *app, v *v1alpha1.Volume) string {
	if s := v.Status.Savings; a.deduplicated && a.acked > 0 && (s == nil || s.DeduplicationBytes == 0) {
		return a.claim + " reports no savings"
	}
	if !a.encrypted {
		return ""
	}
	ring := w.readKeys(w.cached)
	if ring == nil || w.savedKeys != nil {
		return "the Secret with the keys is missing"
	}
	for _, r := range v.Status.Replicas {
		if id := w.readFormat(v, r).KeyID; id != ring[0].ID() || r.KeyID != id {
			return fmt.Sprintf("replica %s of %s has key %s and reports %s; the volume says %s", r.ID, a.claim, id, cmp.Or(r.KeyID, "none yet"), complaints(v))
		}
	}
	if !meta.IsStatusConditionTrue(v.Status.Conditions, v1alpha1.ConditionEncrypted) {
		return fmt.Sprintf("%s is encrypted, but says %s", a.claim, complaints(v))
	}
	return ""
}
