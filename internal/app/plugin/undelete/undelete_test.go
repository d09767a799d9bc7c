package undelete

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/claims"
	"github.com/cask-storage/cask/internal/rules/bin"
)

// controllers/internal/chaos runs undeletes against real controllers. Here a write comes at an exact moment.

func deleted(name, claim string) *v1alpha1.Volume {
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: name, UID: "uid", Finalizers: []string{v1alpha1.FinalizerData}},
		Spec: v1alpha1.VolumeSpec{Claim: claim, Size: resource.MustParse("1Gi")}}
	bin.Put(v, nil, time.Now())
	return v
}

func newAPI(t *testing.T, objects ...client.Object) client.WithWatch {
	s := runtime.NewScheme()
	if err := errors.Join(corev1.AddToScheme(s), v1alpha1.AddToScheme(s)); err != nil {
		t.Fatal(err)
	}
	return fake.NewClientBuilder().WithScheme(s).WithObjects(objects...).Build()
}

func TestFind(t *testing.T) {
	volumes := []v1alpha1.Volume{*deleted("pvc-1", "shop/data"), *deleted("pvc-2", "ci/data"), *deleted("pvc-3", "ci/data")}
	for text, want := range map[string]string{"data": "pvc-1", " Shop/Data\r\n": "pvc-1", "pvc-3": "pvc-3", "ci/data": "deleted 2 times", "log": "no claim shop/log", "a/b/c": "NAMESPACE/NAME"} {
		if v, err := Find(volumes, text, "shop"); v.Name != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %s, %v; want %s", text, v.Name, err, want)
		}
	}
}

func runUndelete(t *testing.T, c client.Client, v *v1alpha1.Volume) error {
	b, _ := BindingFor(v, types.NamespacedName{})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err := Run(ctx, c, v, b)
	return err
}

func TestTakenNameChangesNothing(t *testing.T) {
	v := deleted("pvc-1", "shop/data")
	api := newAPI(t, v, &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data"}})
	err := runUndelete(t, api, v)
	if _ = api.Get(t.Context(), client.ObjectKeyFromObject(v), v); !errors.Is(err, claims.ErrTaken) || !bin.Holds(v) {
		t.Errorf("%v; the volume has %v", err, v.Annotations)
	}
}

func TestPurgeJustBeforeTheUndelete(t *testing.T) {
	v := deleted("pvc-1", "shop/data")
	api := interceptor.NewClient(newAPI(t, v), interceptor.Funcs{Patch: func(ctx context.Context, c client.WithWatch, o client.Object, p client.Patch, options ...client.PatchOption) error {
		return errors.Join(Purge(ctx, c, v), c.Patch(ctx, o, p, options...))
	}})
	var made corev1.PersistentVolumeList
	if err := runUndelete(t, api, v); !errors.Is(err, ErrPurged) || api.List(t.Context(), &made) != nil || len(made.Items) > 0 {
		t.Errorf("%v, with %d PersistentVolumes", err, len(made.Items))
	}
}

func TestUndeleteJustBeforeThePurge(t *testing.T) {
	v := deleted("pvc-1", "shop/data")
	api := interceptor.NewClient(newAPI(t, v), interceptor.Funcs{Delete: func(ctx context.Context, c client.WithWatch, o client.Object, options ...client.DeleteOption) error {
		out := o.DeepCopyObject().(*v1alpha1.Volume)
		bin.TakeOut(out, "shop/data")
		return errors.Join(c.Update(ctx, out), c.Delete(ctx, o, options...))
	}})
	err := Purge(t.Context(), api, v)
	if _ = api.Get(t.Context(), client.ObjectKeyFromObject(v), v); err == nil || !bin.Undeleting(v) {
		t.Errorf("%v; the volume is deleted at %v", err, v.DeletionTimestamp)
	}
}
