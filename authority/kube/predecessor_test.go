package kube

import (
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// TestAwaitRelease: something happens two minutes after a target has begun to stand by, as when
// Kubernetes has many Deployments to change.
func TestAwaitRelease(t *testing.T) {
	const event = 2 * time.Minute
	status := func(change func(*v1alpha1.VolumeStatus)) func(*fake) {
		return func(f *fake) { f.edit(func(v *v1alpha1.Volume) { change(&v.Status) }) }
	}
	for name, c := range map[string]struct {
		predecessor string
		happens     func(*fake)
		want        time.Duration
	}{
		"the epoch is given back":      {"old", status(func(st *v1alpha1.VolumeStatus) { st.Holder = "" }), event},
		"a third target takes over":    {"old", status(func(st *v1alpha1.VolumeStatus) { st.Target.Pod = "third" }), event},
		"the predecessor is killed":    {"old", status(func(st *v1alpha1.VolumeStatus) { st.Conditions[0].Status = metav1.ConditionFalse }), event + maxStop},
		"the Volume is deleted":        {"old", (*fake).remove, event},
		"nothing ends the predecessor": {"old", func(*fake) {}, maxStandby},
		"a failover, long afterwards":  {"older", func(*fake) {}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake()
				status(func(st *v1alpha1.VolumeStatus) {
					st.Holder, st.Target.Pod = "old/1", "old"
					st.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionServing, Status: metav1.ConditionTrue}}
				})(f)
				v := open(f, "new", "node1")
				following(t, v)
				synctest.Wait()
				defer time.AfterFunc(event, func() { c.happens(f) }).Stop()
				start := time.Now()
				v.AwaitRelease(t.Context(), c.predecessor)
				if took := time.Since(start); (took - c.want).Abs() > 2*standbyCheck {
					t.Errorf("waited %v, want %v", took, c.want)
				}
			})
		})
	}
}

func TestAwaitSuccessor(t *testing.T) {
	for holder, want := range map[string]time.Duration{"new": time.Minute, "old": 0} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake()
			f.edit(func(v *v1alpha1.Volume) {
				v.Status.Holder, v.Status.Target.Pod = holder+"/1", holder
				v.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionServing, Status: metav1.ConditionTrue}}
			})
			v := open(f, "old", "node1")
			following(t, v)
			defer time.AfterFunc(time.Minute, func() { f.edit(func(v *v1alpha1.Volume) { v.Status.Holder = "" }) }).Stop()
			start := time.Now()
			v.AwaitSuccessor(t.Context())
			if took := time.Since(start); (took - want).Abs() > 2*standbyCheck {
				t.Errorf("held by %s: waited %v, want %v", holder, took, want)
			}
		})
	}
}

// TestAwaitSuccessorInTrouble: a target that exits too early is restarted and takes the epoch
// back. One that stays too long may be the only one left.
func TestAwaitSuccessorInTrouble(t *testing.T) {
	const event, released = 20 * time.Second, time.Minute
	serving := func(status metav1.ConditionStatus, reason string) func(*fake) {
		return func(f *fake) {
			f.edit(func(v *v1alpha1.Volume) {
				v.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionServing, Status: status, Reason: reason}}
			})
		}
	}
	holds := func(pod string) func(*fake) {
		return func(f *fake) {
			f.edit(func(v *v1alpha1.Volume) { v.Status.Holder, v.Status.Target.Pod = pod+"/1", pod })
		}
	}
	serves, recovers, nothing := serving(metav1.ConditionTrue, "Serving"), serving(metav1.ConditionFalse, "Recovering"), func(*fake) {}
	for name, c := range map[string]struct {
		first, then func(*fake)
		want        time.Duration
	}{
		"the API server is away":    {func(f *fake) { f.setDown(true) }, func(f *fake) { f.setDown(false) }, released},
		"a third target takes over": {nothing, holds("third"), released},
		"the recovery is slow":      {recovers, serves, released},
		"the recovery does not end": {recovers, nothing, 30 * time.Second},
		"the successor is gone":     {nothing, serving(metav1.ConditionFalse, "TargetGone"), event + maxStop},
		"the Volume is deleted":     {(*fake).remove, nothing, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake()
				holds("new")(f)
				serves(f)
				v := open(f, "old", "node1")
				following(t, v)
				synctest.Wait()
				c.first(f)
				defer time.AfterFunc(event, func() { c.then(f) }).Stop()
				defer time.AfterFunc(released, func() { f.edit(func(v *v1alpha1.Volume) { v.Status.Holder = "" }) }).Stop()
				start := time.Now()
				v.AwaitSuccessor(t.Context())
				if took := time.Since(start); (took - c.want).Abs() > 2*standbyCheck {
					t.Errorf("waited %v, want %v", took, c.want)
				}
			})
		})
	}
}
