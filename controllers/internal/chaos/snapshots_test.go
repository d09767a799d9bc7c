package chaos

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/envtest"

	"github.com/cask-storage/cask/api/v1alpha1"
)

const (
	policyName     = "daily"
	labelProtected = "protected"
)

func policyObject() *v1alpha1.ProtectionPolicy {
	return &v1alpha1.ProtectionPolicy{ObjectMeta: metav1.ObjectMeta{Namespace: appSpace, Name: policyName}}
}

// installPolicy creates a policy that keeps one snapshot of each labelled claim.
func (w *world) installPolicy() {
	_, err := envtest.InstallCRDs(w.cfg, envtest.CRDInstallOptions{MaxTime: *patience, ErrorIfPathMissing: true,
		Paths: []string{"../../../deploy/crd/snapshots/snapshot.storage.k8s.io_volumesnapshots.yaml"}})
	w.must(err)
	policy := policyObject()
	policy.Spec = v1alpha1.ProtectionPolicySpec{Schedule: "@every 24h", ClassName: "cask", Keep: v1alpha1.Keep{Last: 1},
		Selector: metav1.LabelSelector{MatchLabels: map[string]string{labelProtected: "true"}}}
	w.must(w.api.Create(w.Context(), policy))
}

// runPolicy edits the policy and waits for the pass that follows. By itself it looks once a minute.
func (w *world) runPolicy() {
	policy := policyObject()
	w.patch(policy, fmt.Sprintf(`{"spec":{"className":%q}}`, w.newName("class")))
	edited := policy.Generation
	w.await("the policy is not carried out", func() string {
		w.find(appSpace, policyName, policy)
		if c := policy.Status.Conditions; len(c) == 0 || c[0].ObservedGeneration < edited {
			return "its status is old"
		}
		return ""
	})
}

// requestSnapshot creates the VolumeSnapshot that the policy would have created at some time, and
// waits until it is ready. The policy reads the time from the name.
func (w *world) requestSnapshot(a *app, at time.Time) {
	o := newVolumeSnapshot()
	o.SetNamespace(appSpace)
	o.SetName(policyName + "-" + at.UTC().Format("20060102-1504") + "-" + w.newName("s"))
	o.SetLabels(map[string]string{v1alpha1.LabelPolicy: policyName})
	o.SetAnnotations(map[string]string{"cask.storage/claims": a.claim, "cask.storage/volumes": a.volume})
	o.Object["spec"] = map[string]any{"source": map[string]any{"persistentVolumeClaimName": a.claim}}
	w.must(w.api.Create(w.Context(), o))
	w.await("a snapshot is not taken", func() string {
		if c := w.contents[o.GetUID()]; c == nil || !w.find(appSpace, o.GetName(), o) || !isReady(o) {
			return o.GetName() + " is not ready"
		}
		return ""
	})
	a.protected = true
}

// protectClaim gives a claim a new snapshot, and waits until retention has deleted the one before.
func (w *world) protectClaim(a *app) {
	w.note("%s gets a snapshot", a.claim)
	w.patch(claimObject(a.claim), fmt.Sprintf(`{"metadata":{"labels":{%q:"true"}}}`, labelProtected))
	if !a.protected {
		w.requestSnapshot(a, time.Now().Add(-48*time.Hour)) // so the policy's next one is due
		w.runPolicy()
	} else {
		w.awaitNextSecond()
		w.requestSnapshot(a, time.Now())
	}
	w.await("the policy takes no snapshot", func() string {
		if !slices.ContainsFunc(w.readySnapshots(a), func(c *snapshotContent) bool { return c.recent }) {
			return a.claim + " has only an old one"
		}
		return ""
	})
	w.runPolicy()
	w.await("retention deletes nothing", func() string {
		if n := len(w.readySnapshots(a)); n != 1 {
			return fmt.Sprintf("%s has %d snapshots", a.claim, n)
		}
		return ""
	})
}

// awaitNextSecond keeps two snapshots apart, because creation times have no fractions.
func (w *world) awaitNextSecond() {
	w.run(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
}

// anyClaim picks an application that has a claim, nil if there is none.
func (w *world) anyClaim() *app {
	if !w.resting {
		w.awaitService()
	}
	bound := slices.DeleteFunc(slices.Clone(w.apps), func(a *app) bool { return a.retained })
	if len(bound) == 0 {
		return nil
	}
	return pick(w, bound...)
}

func (w *world) protectAnyClaim() {
	if a := w.anyClaim(); a != nil {
		w.protectClaim(a)
	}
}

// recreateClaim deletes a claim by mistake, and creates it again, empty and under the same name.
// The earlier data stays wanted: it is in the last snapshot, for which its Volume is kept.
func (w *world) recreateClaim() {
	a := w.anyClaim()
	if a == nil {
		return
	}
	if !a.protected {
		w.protectClaim(a)
	}
	w.note("the claim %s is deleted by mistake, and created again", a.claim)
	w.awaitStop(a)
	next := &app{claim: a.claim, runs: true}
	a.claim, a.retained = w.newName(a.claim+"-deleted"), true
	w.remove(claimObject(next.claim))
	w.await("a deleted claim stays", func() string {
		if w.find(appSpace, next.claim, &corev1.PersistentVolumeClaim{}) || w.find("", a.volume, &corev1.PersistentVolume{}) {
			return next.claim + " or its PersistentVolume is left"
		}
		return ""
	})
	w.createClaim(next.claim, 1)
	w.apps = append(w.apps, next)
	w.awaitService()
	w.awaitNextSecond()
	w.requestSnapshot(next, time.Now())
	w.protectClaim(next)
}

// deleteSnapshots deletes the snapshots of an application whose data is no longer wanted.
func (w *world) deleteSnapshots(a *app) {
	for _, o := range w.volumeSnapshots() {
		if c := w.contents[o.GetUID()]; c != nil && c.volume == a.volume {
			w.remove(&o)
		}
	}
}

// snapshotProblem checks that each ready snapshot of an application could be restored.
func (w *world) snapshotProblem(a *app) string {
	for _, c := range w.readySnapshots(a) {
		var x v1alpha1.Snapshot
		if !w.find("", c.name, &x) || !x.Taken() || x.Handle() != c.handle {
			return fmt.Sprintf("Snapshot %s of %s is not ready as %s: %+v", c.name, a.claim, c.handle, x.Status)
		}
		if !w.anyExtent(a, func(have content) bool { return have.findSnapshot(x.StoredName()) >= 0 }) {
			return fmt.Sprintf("no extent has Snapshot %s of %s", c.name, a.claim)
		}
	}
	return ""
}
