package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/sparse"
	"github.com/cask-storage/cask/internal/rules/pv"
)

const snapshotGroup = "snapshot.storage.k8s.io"

// Export writes a snapshot to a new file as a sparse raw image, and returns what to tell the user.
func (c *Cluster) Export(ctx context.Context, x *v1alpha1.Snapshot, path string) (string, error) {
	size := x.Status.Size.Value()
	file, err := createTemporary(path, size)
	if err != nil {
		return "", err
	}
	received, err := c.download(ctx, x, file)
	if err = cmp.Or(err, file.Close()); err != nil {
		return "", errors.Join(fmt.Errorf("nothing was exported: %w", err), os.Remove(file.Name()))
	}
	if err := publish(file.Name(), path); err != nil {
		return "", fmt.Errorf("the image is complete in %s, but did not get its name: %w", file.Name(), err)
	}
	return fmt.Sprintf("%s (%s) has the content of the snapshot. %s of data were written and read back.%s",
		path, formatSize(size), formatSize(received.Data), c.describeShare(ctx, x.Spec.Volume)), nil
}

// describeShare returns a sentence about the image of a share, and "" for other volumes.
func (c *Cluster) describeShare(ctx context.Context, volume string) string {
	var v v1alpha1.Volume
	if c.Get(ctx, client.ObjectKey{Name: volume}, &v) != nil || !v.Spec.Share {
		return ""
	}
	return " It is the file system of a share: the files are in .cask-share/data."
}

// createTemporary creates an empty disk next to path, which only its owner can read.
func createTemporary(path string, size int64) (sparse.File, error) {
	if path == "" || path == "-" {
		return sparse.File{}, errors.New("name a file for the image; it is read back, so it cannot go to standard output")
	}
	if err := checkAbsent(path); err != nil {
		return sparse.File{}, err
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.partial")
	if err != nil {
		return sparse.File{}, err
	}
	if err := f.Truncate(size); err != nil {
		return sparse.File{}, errors.Join(fmt.Errorf("the directory of %s cannot have a file of %s: %w", path, formatSize(size), err), f.Close(), os.Remove(f.Name()))
	}
	return sparse.File{File: f, Length: size}, nil
}

func checkAbsent(path string) error {
	_, err := os.Lstat(path)
	if err == nil {
		return fmt.Errorf("%s exists; remove it, or name another file", path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// publish gives a file its name, and replaces no other. Some file systems have no hard links.
func publish(temporary, path string) error {
	if os.Link(temporary, path) == nil {
		return os.Remove(temporary)
	}
	if err := checkAbsent(path); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}

func (c *Cluster) download(ctx context.Context, x *v1alpha1.Snapshot, to sparse.File) (sparse.Summary, error) {
	class, err := c.findClass(ctx, cmp.Or(c.Class, c.classOf(ctx, x.Spec.Volume)))
	if err != nil {
		return sparse.Summary{}, err
	}
	j, err := c.startJob(ctx, "export", class.Name)
	if err != nil {
		return sparse.Summary{}, err
	}
	content, snapshot := j.buildSnapshot(x)
	defer func() {
		if err := j.remove(ctx, j.object, content); err != nil {
			fmt.Fprintln(c.Progress, err) // the image does not depend on it
		}
	}()
	for _, o := range []client.Object{content, snapshot} {
		if err := j.Create(ctx, o); err != nil {
			return sparse.Summary{}, fmt.Errorf("create a temporary VolumeSnapshot: %w", err)
		}
	}
	err = j.await(ctx, "the temporary VolumeSnapshot is not ready", func(ctx context.Context) (bool, error) {
		err := j.Get(ctx, client.ObjectKeyFromObject(snapshot), snapshot)
		ready, _, _ := unstructured.NestedBool(snapshot.Object, "status", "readyToUse")
		return ready, err
	})
	if err != nil {
		return sparse.Summary{}, err
	}
	claim := j.buildClaim(class.Name, to.Length, corev1.ReadOnlyMany)
	claim.Spec.DataSource = &corev1.TypedLocalObjectReference{APIGroup: new(snapshotGroup), Kind: "VolumeSnapshot", Name: snapshot.GetName()}
	if _, err := j.startPod(ctx, claim); err != nil {
		return sparse.Summary{}, err
	}
	return j.receive(ctx, to)
}

// classOf returns the StorageClass of a volume's claim, or "" if that is not known.
func (c *Cluster) classOf(ctx context.Context, volume string) string {
	var v v1alpha1.Volume
	if c.Get(ctx, client.ObjectKey{Name: volume}, &v) != nil || pv.BindingOf(&v) == nil {
		return ""
	}
	return pv.BindingOf(&v).Class
}

// buildSnapshot shows a snapshot in the Job's namespace. The content has no sourceVolumeMode, so
// Kubernetes allows a block claim of it. Deleting it does not delete the snapshot.
func (j *job) buildSnapshot(x *v1alpha1.Snapshot) (content, snapshot *unstructured.Unstructured) {
	owned := j.ownedMeta()
	build := func(kind string, spec map[string]any) *unstructured.Unstructured {
		o := &unstructured.Unstructured{Object: map[string]any{"apiVersion": snapshotGroup + "/v1", "kind": kind, "spec": spec}}
		o.SetName(owned.Name)
		o.SetLabels(owned.Labels)
		return o
	}
	content = build("VolumeSnapshotContent", map[string]any{"driver": v1alpha1.DriverName, "deletionPolicy": "Retain",
		"source": map[string]any{"snapshotHandle": x.Handle()}, "volumeSnapshotRef": map[string]any{"namespace": owned.Namespace, "name": owned.Name}})
	content.SetOwnerReferences([]metav1.OwnerReference{{APIVersion: v1alpha1.GroupVersion.String(), Kind: "Snapshot", Name: x.Name, UID: x.UID}})
	snapshot = build("VolumeSnapshot", map[string]any{"source": map[string]any{"volumeSnapshotContentName": owned.Name}})
	snapshot.SetNamespace(owned.Namespace)
	snapshot.SetOwnerReferences(owned.OwnerReferences)
	return content, snapshot
}

// receive trusts only the stream's own end and hash.
func (j *job) receive(ctx context.Context, to sparse.File) (sparse.Summary, error) {
	running, cancel := context.WithCancel(ctx)
	stream, feed := io.Pipe()
	input, hangUp := io.Pipe()
	ended := make(chan struct{})
	go func() { // ends with the command or running; awaited below
		defer close(ended)
		_ = feed.CloseWithError(j.Exec(running, j.pod, moverCommand("send", to.Length), input, feed))
	}()
	received, err := sparse.Receive(ctx, watchedDestination{to, &progress{to: j.Progress, size: to.Length}}, stream, to.Length)
	cancel()
	_, _ = hangUp.Close(), stream.Close()
	<-ended
	return received, err
}
