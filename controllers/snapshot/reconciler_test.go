package snapshot

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/scheme"
)

// TestReadsOnlyItsVolumes: with schedules, each volume adds snapshots all the time. So a pass must
// not read all volumes. It must still find a user that the cache lacks before it lets data go.
func TestReadsOnlyItsVolumes(t *testing.T) {
	for _, tc := range []struct {
		name             string
		deleted, cached  bool // the Snapshot; its copy
		usedBy, wantUsed []string
		wantReleasing    bool
	}{
		{name: "gets a user", cached: true, wantUsed: []string{"copy"}},
		{name: "deleted, its user is not cached", deleted: true, usedBy: []string{"copy", "gone", "other1"}, wantUsed: []string{"copy"}},
		{name: "deleted, its users are done", deleted: true, usedBy: []string{"gone", "other1"}, wantReleasing: true},
		{name: "deleted before its copy was listed", deleted: true, cached: true, wantReleasing: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := &v1alpha1.Snapshot{ObjectMeta: metav1.ObjectMeta{Name: "s", Finalizers: []string{v1alpha1.FinalizerSnapshot}, Labels: map[string]string{v1alpha1.LabelVolume: "other0"}},
				Spec: v1alpha1.SnapshotSpec{Volume: "other0"}, Status: v1alpha1.SnapshotStatus{UsedBy: tc.usedBy}}
			if recordIdentity(s); tc.deleted {
				s.DeletionTimestamp = new(metav1.Now())
			}
			listed := 0
			newClient := func(hasCopy bool) client.Client {
				b := fake.NewClientBuilder().WithScheme(scheme.New()).WithObjects(s.DeepCopy()).WithStatusSubresource(s).WithIndex(&v1alpha1.Volume{}, indexSource, listSource)
				for i := range 10 {
					b.WithObjects(&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("other", i)}})
				}
				if hasCopy {
					b.WithObjects(&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "copy"}, Spec: v1alpha1.VolumeSpec{Source: &v1alpha1.VolumeSource{Snapshot: "s"}}})
				}
				return b.WithInterceptorFuncs(interceptor.Funcs{List: func(ctx context.Context, c client.WithWatch, l client.ObjectList, options ...client.ListOption) error {
					err := c.List(ctx, l, options...)
					listed += meta.LenList(l)
					return err
				}}).Build()
			}
			r, key := Reconciler{Client: newClient(tc.cached), API: newClient(true)}, client.ObjectKeyFromObject(s)
			if _, err := r.Reconcile(t.Context(), ctrl.Request{NamespacedName: key}); err != nil {
				t.Fatal(err)
			}
			var got v1alpha1.Snapshot
			if err := r.Client.Get(t.Context(), key, &got); err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(got.Status.UsedBy, tc.wantUsed) || got.Status.Releasing != tc.wantReleasing {
				t.Errorf("usedBy %v, releasing %v; want %v, %v", got.Status.UsedBy, got.Status.Releasing, tc.wantUsed, tc.wantReleasing)
			}
			if listed > 1 {
				t.Errorf("the pass has listed %d volumes, but the snapshot has one copy", listed)
			}
		})
	}
}
