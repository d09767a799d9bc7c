package chaos

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/moverd/disk"
	"github.com/cask-storage/cask/internal/app/plugin/diskimage"
	"github.com/cask-storage/cask/internal/app/plugin/transfer"
	"github.com/cask-storage/cask/internal/rules/bin"
	"github.com/cask-storage/cask/internal/rules/placement"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// TestRecycleBin plays what the random rounds do not: full pools, and imports.
func TestRecycleBin(t *testing.T) {
	if testing.Short() {
		t.Skip("long test: make test-all runs it")
	}
	w := newWorld(t, 1)
	w.importImages()
	w.await("an import leaks", w.leak)
	w.fillPoolsTwice()
}

// fillPoolsTwice leaves room for two large volumes, deletes both, and asks for another.
func (w *world) fillPoolsTwice() {
	for _, n := range slices.Clone(w.nodes[1:]) {
		w.deleteNode(n)
	}
	var pool v1alpha1.StoragePool
	w.find("", poolName, &pool)
	size := placement.Volume(pool.Status.Nodes[0].Available.Value() * 2 / 5)
	create := func(name string) {
		w.await("a volume gets no place", func() string {
			_, err := w.sidecars.server.CreateVolume(w.Context(), &csi.CreateVolumeRequest{Name: name, Parameters: map[string]string{"replicas": "1", "keepDeleted": "1d"},
				CapacityRange: &csi.CapacityRange{RequiredBytes: size}, VolumeCapabilities: []*csi.VolumeCapability{capability}})
			if err != nil {
				return err.Error()
			}
			return ""
		})
	}
	for _, name := range []string{"older", "newer"} {
		create(name)
		w.await("a volume is not deleted", func() string {
			if _, err := w.sidecars.server.DeleteVolume(w.Context(), &csi.DeleteVolumeRequest{VolumeId: name}); err != nil {
				return err.Error()
			}
			return ""
		})
		w.awaitInBin(name)
		w.run(time.Second)
	}
	create("third")
	if v := new(v1alpha1.Volume); !w.find("", "newer", v) || !bin.Holds(v) {
		w.fail("the newer volume is purged too")
	}
	w.await("the purge has no event", func() string {
		if !slices.ContainsFunc(list(w, &corev1.EventList{}).Items, func(e corev1.Event) bool { return e.Reason == "PurgedForSpace" && e.InvolvedObject.Name == "older" }) {
			return "there is none for the older volume"
		}
		return ""
	})
}

// importImages runs the plugin's and the mover's code. A file stands in for the pod's device.
func (w *world) importImages() {
	content := bytes.Repeat([]byte("an image"), claimSize/8)
	source, device := filepath.Join(w.TempDir(), "image"), filepath.Join(w.TempDir(), "device")
	w.must(os.WriteFile(source, content, 0o600))
	image, err := diskimage.Open(w.Context(), source, diskimage.Options{MaxSize: claimSize})
	w.must(err)
	defer image.Close()
	w.must(w.api.Create(w.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.Namespace, Name: "cask-operator", Labels: map[string]string{"app.kubernetes.io/name": "cask", "app.kubernetes.io/component": "cask-operator"}},
		Spec:       corev1.PodSpec{ServiceAccountName: "cask-operator", Containers: []corev1.Container{{Name: "operator", Image: "operator", Args: []string{"--image-prefix=cask-", "--image-tag=dev"}}}},
	}))
	name := types.NamespacedName{Namespace: appSpace, Name: "imported"}
	importAtMost := func(limit int64) error {
		w.must(errors.Join(os.WriteFile(device, nil, 0o600), os.Truncate(device, claimSize)))
		c := transfer.Cluster{Client: w.api, Class: className(1), Patience: *patience, Progress: io.Discard,
			Exec: func(ctx context.Context, _ *corev1.Pod, command []string, in io.Reader, out io.Writer) error {
				_ = disk.Run(ctx, []string{command[2], device, command[4]}, io.LimitReader(in, limit), out) // a broken connection can look like success
				return nil
			}}
		return w.runCommand(func(ctx context.Context) error {
			_, err := c.Import(ctx, transfer.ImportRequest{Image: image, Claim: name})
			return err
		})
	}
	w.keepFreeVolume(func() error { return importAtMost(2 * claimSize) })
	if err := importAtMost(claimSize / 2); err == nil || w.find(name.Namespace, name.Name, &corev1.PersistentVolumeClaim{}) {
		w.fail("an import that is cut returns %v, or leaves its claim", err)
	}
	w.await("an import that is cut leaks", w.leak)
	w.must(importAtMost(2 * claimSize))
	var claim corev1.PersistentVolumeClaim
	var v v1alpha1.Volume
	w.must(w.api.Get(w.Context(), name, &claim))
	w.must(w.api.Get(w.Context(), client.ObjectKey{Name: claim.Spec.VolumeName}, &v))
	if written, _ := os.ReadFile(device); !bytes.Equal(written, content) || claim.Status.Phase != corev1.ClaimBound || v.InBin() || bin.Undeleting(&v) || v.Spec.KeepDeleted != nil || !v.Imported() {
		w.fail("the import has left the claim %+v, and the volume %v %+v", claim, v.Annotations, v.Spec)
	}
	if err := importAtMost(2 * claimSize); err == nil || !strings.Contains(err.Error(), "another claim has that name") {
		w.fail("a second import returns %v", err)
	}
	w.remove(&claim)
}

// keepFreeVolume: Kubernetes prefers a free PersistentVolume to a new one, and it may have data.
func (w *world) keepFreeVolume(transfer func() error) {
	free, _ := pv.Binding{Class: className(1), VolumeMode: corev1.PersistentVolumeBlock}.Objects(&v1alpha1.Volume{
		ObjectMeta: metav1.ObjectMeta{Name: "free"}, Spec: v1alpha1.VolumeSpec{Size: *resource.NewQuantity(claimSize, resource.BinarySI)}})
	free.Spec.ClaimRef = nil
	w.must(w.api.Create(w.Context(), free))
	err := transfer()
	if !w.find("", free.Name, free) || free.Spec.ClaimRef != nil || err == nil || !strings.Contains(err.Error(), "PersistentVolume free") {
		w.fail("the transfer returns %v, and leaves the free PersistentVolume as %+v", err, free.Spec)
	}
	w.remove(free)
}
