package compact

import (
	"context"
	"fmt"
	"reflect"
	"strconv"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

func newTarget(volume string) *appsv1.Deployment {
	return resources.DefaultSettings().Target(&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: volume}}, "")
}

func TestLosesNothing(t *testing.T) {
	edits := []func(*corev1.PodSpec){
		func(*corev1.PodSpec) {},
		func(p *corev1.PodSpec) { p.Tolerations = append(p.Tolerations, corev1.Toleration{Key: "cordon"}) },
		func(p *corev1.PodSpec) { p.Containers[0].Resources.Limits["memory"] = resource.MustParse("3Gi") },
		func(p *corev1.PodSpec) { p.Containers[0].ReadinessProbe.PeriodSeconds++ },
		func(p *corev1.PodSpec) { p.Containers[0].Env, p.SecurityContext = nil, nil },
		func(p *corev1.PodSpec) {
			p.Containers = append([]corev1.Container{{Name: "injected"}}, p.Containers...)
		},
		func(p *corev1.PodSpec) { p.Containers = nil },
	}
	var c Compactor
	var cached, want []runtime.Object
	for _, first := range edits {
		for _, second := range edits {
			for _, edit := range []func(*corev1.PodSpec){first, second} {
				d := newTarget(fmt.Sprint("v", len(want)))
				edit(&d.Spec.Template.Spec)
				for _, o := range []runtime.Object{d, &corev1.Pod{ObjectMeta: d.ObjectMeta, Spec: d.Spec.Template.Spec}} {
					cached, want = append(cached, o.DeepCopyObject()), append(want, o)
					if _, err := c.Transform(cached[len(cached)-1]); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
	}
	for i := range want { // only now: a later object must not change an earlier one
		if !reflect.DeepEqual(cached[i], want[i]) {
			t.Fatalf("the cache has\n%v\nwant\n%v", cached[i], want[i])
		}
	}
}

func TestShares(t *testing.T) {
	var c Compactor
	a, b := newTarget("a"), newTarget("b")
	for _, d := range []*appsv1.Deployment{a, b} {
		if _, err := c.Transform(d); err != nil {
			t.Fatal(err)
		}
	}
	if x, y := a.Spec.Template.Spec.Containers[0], b.Spec.Template.Spec.Containers[0]; &x.Env[0] != &y.Env[0] || x.LivenessProbe != y.LivenessProbe {
		t.Error("two targets have their own copies of equal parts")
	}
}

// server answers lists as an API server does that cannot stream them.
type server struct {
	*testing.T
	pods    int
	expires bool // no list can be continued
	last    *corev1.PodList
}

func (s *server) list(_ context.Context, o metav1.ListOptions) (runtime.Object, error) {
	if o.Continue != "" && s.expires {
		return nil, apierrors.NewResourceExpired("too old")
	}
	if s.last != nil && s.last.Items[0].ManagedFields != nil {
		s.Error("a page is read before the last one is compacted")
	}
	from, _ := strconv.Atoi(o.Continue)
	to := s.pods
	s.last = &corev1.PodList{ListMeta: metav1.ListMeta{ResourceVersion: "7"}}
	if o.ResourceVersion != "0" && o.Limit > 0 && from+int(o.Limit) < to {
		to = from + int(o.Limit)
		s.last.Continue = strconv.Itoa(to)
	}
	if to-from > 500 && !s.expires {
		s.Errorf("%d pods are read at once", to-from)
	}
	for i := from; i < to; i++ {
		s.last.Items = append(s.last.Items, corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: strconv.Itoa(i), ManagedFields: make([]metav1.ManagedFieldsEntry, 1)}})
	}
	return s.last, nil
}

func (s *server) watch(_ context.Context, o metav1.ListOptions) (watch.Interface, error) {
	if o.SendInitialEvents != nil {
		return nil, apierrors.NewBadRequest("lists are not streamed")
	}
	return watch.NewFake(), nil
}

func TestListsInPages(t *testing.T) {
	for _, s := range []server{{pods: 3}, {pods: 1200}, {pods: 1200, expires: true}} {
		s.T = t
		informer := new(Compactor).NewInformer(&cache.ListWatch{ListWithContextFunc: s.list, WatchFuncWithContext: s.watch}, &corev1.Pod{}, 0, nil)
		go informer.RunWithContext(t.Context()) // ends with the test
		cache.WaitForCacheSync(t.Context().Done(), informer.HasSynced)
		if got, version := len(informer.GetStore().List()), informer.LastSyncResourceVersion(); got != s.pods || version != "7" {
			t.Errorf("the cache has %d of %d pods, at version %q", got, s.pods, version)
		}
	}
}
