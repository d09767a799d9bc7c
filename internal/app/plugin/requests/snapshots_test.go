package requests

import (
	"context"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// mixedVolume has the status that v0.2.0 leaves after half a rollback. reload reads it again.
func mixedVolume(t *testing.T) (c client.Client, reload func() *v1alpha1.Volume) {
	scheme := runtime.NewScheme()
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "pvc-1"}}
	v.Status.Rollback = &v1alpha1.VolumeRollback{Snapshot: "s", UID: "u", Ended: true, Failed: "the volume is rolled back only in part; roll it back"}
	c = fake.NewClientBuilder().WithScheme(scheme).WithObjects(v).WithStatusSubresource(v).Build()
	return c, func() *v1alpha1.Volume {
		now := &v1alpha1.Volume{}
		if err := c.Get(t.Context(), client.ObjectKeyFromObject(v), now); err != nil {
			t.Fatal(err)
		}
		return now
	}
}

func TestAcceptMixed(t *testing.T) {
	c, reload := mixedVolume(t)
	if err := AcceptMixed(t.Context(), c, "pvc-1"); err != nil || reload().Mixed() || reload().RollingBack() {
		t.Fatalf("%+v: %v", reload().Status.Rollback, err)
	}
	if err := AcceptMixed(t.Context(), c, "pvc-1"); err == nil || !strings.Contains(err.Error(), "nothing to accept") {
		t.Errorf("a second time: %v", err)
	}
}

func TestNewRequestKeepsVolumeMixed(t *testing.T) {
	c, reload := mixedVolume(t)
	ctx, cancel := context.WithTimeout(t.Context(), pollInterval) // there is no target
	defer cancel()
	_ = RollBack(ctx, c, "pvc-1", &v1alpha1.Snapshot{Spec: v1alpha1.SnapshotSpec{Volume: "pvc-1"}})
	if v := reload(); !v.RollingBack() || !v.Mixed() || v.Status.Rollback.StartDeadline == "" {
		t.Errorf("%+v", v.Status)
	}
	if err := AcceptMixed(t.Context(), c, "pvc-1"); err == nil || !strings.Contains(err.Error(), "wait") {
		t.Errorf("accepted during a rollback: %v", err)
	}
}

func TestRollBackOfShareInUse(t *testing.T) {
	for secret, want := range map[string]string{"": "on all nodes", "people": "remove nfsAllow and smbSecret"} {
		c, reload := mixedVolume(t)
		v := reload()
		v.Spec.Share, v.Spec.SMBSecret, v.Spec.Clients = true, secret, v1alpha1.Hosts{{}}
		if err := c.Update(t.Context(), v); err != nil {
			t.Fatal(err)
		}
		if err := RollBack(t.Context(), c, v.Name, &v1alpha1.Snapshot{Spec: v1alpha1.SnapshotSpec{Volume: v.Name}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
