package freezer

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// watchOnOldEtcd answers as Kubernetes 1.34 does on etcd 3.4.16, while no Snapshot is written.
func watchOnOldEtcd(ctx context.Context, c client.WithWatch, list client.ObjectList, opts ...client.ListOption) (watch.Interface, error) {
	if new(client.ListOptions).ApplyOptions(opts).AsListOptions().ResourceVersion != "" {
		return c.Watch(ctx, list, opts...)
	}
	w := watch.NewFakeWithChanSize(1, false)
	w.Error(&apierrors.NewTimeoutError("Too large resource version", 1).ErrStatus)
	w.Stop()
	return w, nil
}

// TestFreezer: the file system is thawed whatever the target does, and a snapshot counts as frozen
// only if it was taken in that time.
func TestFreezer(t *testing.T) {
	for name, c := range map[string]struct {
		target, lasts time.Duration
		raw, frozen   bool
		edited        bool // between the question and the answer
		server        interceptor.Funcs
	}{
		"in time":   {target: time.Second, lasts: time.Second, frozen: true},
		"too late":  {target: time.Minute, lasts: maxFreeze},
		"raw block": {target: time.Second, raw: true},
		"edited":    {target: time.Second, lasts: time.Second, frozen: true, edited: true},
		"old etcd":  {target: time.Second, lasts: time.Second, frozen: true, server: interceptor.Funcs{Watch: watchOnOldEtcd}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, scheme := &v1alpha1.Snapshot{ObjectMeta: metav1.ObjectMeta{Name: "s", Labels: map[string]string{v1alpha1.LabelFreeze: v1alpha1.NodeLabel("n")}}}, runtime.NewScheme()
			err := v1alpha1.AddToScheme(scheme)
			api := fake.NewClientBuilder().WithScheme(scheme).WithStatusSubresource(s).WithObjects(s).WithInterceptorFuncs(c.server).Build()
			var lasted time.Duration
			var edited atomic.Bool
			f := Freezer{Client: api, Node: "n", Log: slog.New(slog.DiscardHandler), WhileFrozen: func(ctx context.Context, _ string, do func()) error {
				if !edited.Swap(true) && c.edited {
					return api.Patch(ctx, &v1alpha1.Snapshot{ObjectMeta: metav1.ObjectMeta{Name: "s"}},
						client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"labels":{"a":"b"}}}`)))
				}
				if began := time.Now(); !c.raw {
					do()
					lasted = time.Since(began)
				}
				return nil
			}}
			go func() { _ = f.Start(t.Context()) }()
			synctest.Wait()
			step := func(name string) {
				s.Status.Step = name
				err = errors.Join(err, api.Status().Update(t.Context(), s))
				time.Sleep(c.target)
				err = errors.Join(err, api.Get(t.Context(), client.ObjectKeyFromObject(s), s))
			}
			step(v1alpha1.StepFreezing)
			answer := s.Status.Step
			s.Status.Seq, s.Status.Conditions = 1, []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue}}
			step(v1alpha1.StepEnded)
			if err != nil || answer != v1alpha1.StepQuiet || lasted != c.lasts || s.Status.Frozen != c.frozen {
				t.Errorf("%s: %s, frozen for %v, %+v: %v", name, answer, lasted, s.Status, err)
			}
		})
	}
}
