package volume

import (
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/controllers/internal/scheme"
)

// TestGuardChangesWait: changes share a pass, unless a guard may be missing or a drain may wait.
func TestGuardChangesWait(t *testing.T) {
	settings := resources.DefaultSettings()
	open := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "a"}}
	cordoned := &corev1.Node{ObjectMeta: open.ObjectMeta, Spec: corev1.NodeSpec{Unschedulable: true}}
	guard := settings.Guard(open)
	placed := &v1alpha1.Volume{Status: v1alpha1.VolumeStatus{Replicas: []v1alpha1.VolumeReplica{{Node: "a"}}}}
	for _, tc := range []struct {
		name    string
		exist   []client.Object
		changed client.Object
		waits   bool
	}{
		{"a volume of a guarded node", []client.Object{open, guard}, placed, true},
		{"a volume without replicas", []client.Object{open, guard}, &v1alpha1.Volume{}, true},
		{"the first volume of a node", []client.Object{open}, placed, false},
		{"a volume of a drained node", []client.Object{cordoned, guard}, placed, false},
		{"the node", []client.Object{open, guard}, open, false},
		{"the guard", []client.Object{open, guard}, guard, false},
		{"its budget", []client.Object{open, guard}, settings.GuardBudget(open), false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := guardReconciler{client: fake.NewClientBuilder().WithScheme(scheme.New()).WithObjects(tc.exist...).Build(), settings: settings}
			synctest.Test(t, func(t *testing.T) {
				q := workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[reconcile.Request]())
				defer q.ShutDown()
				began := time.Now()
				r.requestPasses(t.Context(), q, tc.changed)
				if got, _ := q.Get(); got.Name != guard.Name || time.Now().After(began) != tc.waits {
					t.Errorf("a pass for %s after %v; want one for %s, later: %v", got.Name, time.Since(began), guard.Name, tc.waits)
				}
			})
		})
	}
}
