package volume

import (
	"context"
	"errors"
	"slices"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/controllers/internal/scheme"
)

// A quota can refuse the Service of an added replica forever.
func TestAddedReplicaWithoutAddressStopsNothing(t *testing.T) {
	b := serveOnFour(t)
	b.s.Volume.Spec.Replicas = 4
	added := resources.ReplicaName("pvc-1", "r3")
	delete(b.s.Deployments, targetName)
	b.s.Pods = slices.DeleteFunc(b.s.Pods, func(pod corev1.Pod) bool { return pod.Name == "ctrl" })
	for range 5 {
		b.pass()
		delete(b.s.Services, added)
	}
	if _, ok := b.s.Deployments[targetName]; !ok {
		t.Error("no target is started")
	}
	if st := b.s.Volume.Status; st.State != v1alpha1.VolumeSuspended || len(st.Replicas) != 4 {
		t.Errorf("without a target, the volume is %s with %d replicas", st.State, len(st.Replicas))
	}
}

// The Service that is deleted may be the one that makes room in the quota.
func TestRefusedServiceStopsNothing(t *testing.T) {
	named := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Name: name} }
	left, target := &corev1.Service{ObjectMeta: named("left")}, &appsv1.Deployment{ObjectMeta: named("target")}
	quota := func(ctx context.Context, api client.WithWatch, o client.Object, _ ...client.CreateOption) error {
		if isService(o) {
			return apierrors.NewForbidden(corev1.Resource("services"), o.GetName(), errors.New("exceeded quota"))
		}
		return api.Create(ctx, o)
	}
	r := &Reconciler{Client: fake.NewClientBuilder().WithScheme(scheme.New()).WithObjects(left).WithInterceptorFuncs(interceptor.Funcs{Create: quota}).Build()}
	plan := Plan{Create: []client.Object{&corev1.Service{ObjectMeta: named("added")}, target}, Delete: []client.Object{left}}
	err := r.applyObjects(t.Context(), &v1alpha1.Volume{ObjectMeta: named("pvc-1")}, plan)
	if _, noted := r.serviceRefusals.Load("pvc-1"); !noted || !apierrors.IsForbidden(err) {
		t.Errorf("the refusal is lost: %v", err)
	}
	if err := r.Client.Get(t.Context(), client.ObjectKeyFromObject(target), target); err != nil {
		t.Errorf("the target: %v", err)
	}
	if err := r.Client.Get(t.Context(), client.ObjectKeyFromObject(left), left); !apierrors.IsNotFound(err) {
		t.Errorf("the Service of a replica that has left stays: %v", err)
	}
}

// A replica that leaves before it has a Service never gets one.
func TestLeftReplicaNeedsNoAddress(t *testing.T) {
	b := serveOnFour(t)
	st := &b.s.Volume.Status
	st.Replicas = append(st.Replicas, v1alpha1.VolumeReplica{ID: "r3", Node: "node3", Pool: "pool", Leaving: "Surplus"})
	delete(b.s.Deployments, targetName)
	b.settle()
	if _, ok := b.s.Deployments[targetName]; !ok {
		t.Errorf("no target is started: %+v", st.Replicas)
	}
}
