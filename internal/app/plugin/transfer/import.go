package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/claims"
	"github.com/cask-storage/cask/internal/app/plugin/diskimage"
	"github.com/cask-storage/cask/internal/app/plugin/undelete"
	"github.com/cask-storage/cask/internal/backup/sparse"
	"github.com/cask-storage/cask/internal/rules/bin"
	"github.com/cask-storage/cask/internal/rules/pv"
	"github.com/cask-storage/cask/internal/rules/settings"
)

const mib = 1 << 20

// keepImported is how long a complete import stays in the recycle bin, if its class declares no time.
const keepImported = 24 * time.Hour

// ImportRequest says what becomes of an image.
type ImportRequest struct {
	Image      *diskimage.Image
	Claim      types.NamespacedName
	VolumeMode string // Block or Filesystem; empty: by the image's content
	Size       int64  // 0: that of the image
}

// importPlan is a request that was checked.
type importPlan struct {
	ImportRequest
	binding     pv.Binding // of the final claim
	keepDeleted *metav1.Duration
}

// Import creates a claim with the content of an image, and returns what to tell the user.
func (c *Cluster) Import(ctx context.Context, r ImportRequest) (string, error) {
	p, err := c.planImport(ctx, r)
	if err != nil {
		return "", err
	}
	j, err := c.startJob(ctx, "import", p.binding.Class)
	if err != nil {
		return "", err
	}
	var sent sparse.Summary
	temporary, err := j.startPod(ctx, j.buildClaim(p.binding.Class, p.Size, corev1.ReadWriteOnce))
	if err == nil {
		sent, err = j.upload(ctx, p.Image)
	}
	v := &v1alpha1.Volume{}
	if err == nil {
		v.Name = pv.VolumeOf(temporary)
		err = j.keepVolume(ctx, v, p)
	}
	if errRemove := j.remove(ctx, j.object); err != nil {
		return "", errors.Join(fmt.Errorf("nothing was imported: %w", err), errRemove)
	} else if errRemove != nil {
		return "", errRemove
	}
	p.binding.StageSecret, p.binding.PublishSecret = temporary.Spec.CSI.NodeStageSecretRef, temporary.Spec.CSI.NodePublishSecretRef
	if err := j.handOver(ctx, v, p); err != nil {
		return "", fmt.Errorf("the data is complete in volume %s, but has no claim yet; see `kubectl cask undelete`, or import it again: %w", v.Name, err)
	}
	return fmt.Sprintf("Claim %s (%s, %s) has the content of the image. %s of data were written and read back.",
		p.Claim, formatSize(p.Size), strings.TrimSpace(string(p.binding.VolumeMode)+" "+p.binding.FileSystem), formatSize(sent.Data)), nil
}

// planImport refuses what would fail only after the transfer.
func (c *Cluster) planImport(ctx context.Context, r ImportRequest) (p importPlan, err error) {
	p.ImportRequest = r
	if p.Size = cmp.Or(r.Size, r.Image.Size()); p.Size < r.Image.Size() {
		return p, fmt.Errorf("the disk in the image has %s; give --size at least %dMi, or omit it", formatSize(r.Image.Size()), (r.Image.Size()+mib-1)/mib)
	}
	p.Size = (p.Size + mib - 1) / mib * mib
	class, err := c.findClass(ctx, c.Class)
	if err != nil {
		return p, err
	}
	spec, _, err := settings.Parse(class.Parameters, nil)
	if err != nil {
		return p, fmt.Errorf("StorageClass %s: %w", class.Name, err)
	}
	if len(spec.Initiators) > 0 || spec.AuthenticationSecret != "" {
		return p, fmt.Errorf("volumes of StorageClass %s are for initiators, so no pod can write the image; choose another with --storage-class", class.Name)
	}
	p.keepDeleted = spec.KeepDeleted
	if p.binding, err = buildBinding(r, class); err != nil {
		return p, err
	}
	sample := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "cask-import"}, Spec: v1alpha1.VolumeSpec{Size: *resource.NewQuantity(p.Size, resource.BinarySI)}}
	if err := claims.Check(ctx, c.Client, sample, p.binding); err != nil {
		return p, fmt.Errorf("nothing was imported: %w", err)
	}
	return p, nil
}

func buildBinding(r ImportRequest, class *storagev1.StorageClass) (pv.Binding, error) {
	b := pv.Binding{Namespace: r.Claim.Namespace, Name: r.Claim.Name, Class: class.Name, VolumeMode: corev1.PersistentVolumeBlock,
		ReclaimPolicy: ptr.Deref(class.ReclaimPolicy, corev1.PersistentVolumeReclaimDelete)}
	has := r.Image.FileSystem
	mountable := has == "ext4" || has == "xfs"
	switch mode := strings.ToLower(strings.TrimSpace(r.VolumeMode)); {
	case mode == "block", mode == "" && !mountable:
		return b, nil
	case mode != "" && mode != "filesystem":
		return b, fmt.Errorf("--volume-mode %q is neither Block nor Filesystem", r.VolumeMode)
	case !mountable:
		return b, fmt.Errorf("a Filesystem claim needs an image of ext4 or xfs without partitions, and this one has %s; use --volume-mode Block", cmp.Or(has, "neither"))
	}
	b.VolumeMode, b.FileSystem = corev1.PersistentVolumeFilesystem, has
	if cmp.Or(class.Parameters["csi.storage.k8s.io/fstype"], class.Parameters["fsType"], "ext4") == has { // options of another file system would fail
		b.MountOptions = class.MountOptions
	}
	return b, nil
}

// upload trusts only the mover's summary: an exec whose connection breaks can end without an error.
func (j *job) upload(ctx context.Context, image *diskimage.Image) (sent sparse.Summary, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, feed := io.Pipe()
	answer, ended := new(boundedText), make(chan error, 1)
	go func() { // ends with the command or ctx; awaited below
		err := j.Exec(ctx, j.pod, moverCommand("receive", image.Size()), stream, answer)
		_ = stream.Close()
		ended <- err
	}()
	sent, err = sparse.Send(ctx, feed, watchedSource{image, &progress{to: j.Progress, size: image.Size()}})
	if err != nil && !errors.Is(err, io.ErrClosedPipe) {
		cancel()
		_ = feed.Close()
		<-ended
		return sent, err
	}
	if err == nil {
		fmt.Fprintln(j.Progress, "Reading the volume back.")
	}
	_ = feed.Close()
	if err := <-ended; err != nil {
		return sent, err
	}
	if answer.String() != sent.String() {
		return sent, fmt.Errorf("%w: the pod has not confirmed the data", sparse.ErrCut)
	}
	return sent, image.CheckUnchanged()
}

// keepVolume lets the volume outlive its temporary claim, in the recycle bin.
func (j *job) keepVolume(ctx context.Context, v *v1alpha1.Volume, p importPlan) error {
	err := j.Patch(ctx, v, mergePatch(map[string]any{
		"metadata": map[string]any{"annotations": map[string]string{v1alpha1.AnnotationImported: "true"}},
		"spec":     map[string]any{"keepDeleted": cmp.Or(p.keepDeleted, &metav1.Duration{Duration: keepImported})},
	}))
	if err == nil && v.Spec.KeepDeleted == nil {
		return errors.New("the cluster's Cask has no recycle bin, which an import needs; upgrade it")
	}
	return err
}

// handOver gives the volume its final claim. The binding is recorded first, so that an undelete
// can finish the work.
func (j *job) handOver(ctx context.Context, v *v1alpha1.Volume, p importPlan) error {
	released := p.binding
	released.Released = true
	err := j.await(ctx, "its temporary claim is not deleted", func(ctx context.Context) (bool, error) {
		now := new(v1alpha1.Volume)
		if err := j.Get(ctx, client.ObjectKeyFromObject(v), now); err != nil || !bin.Holds(now) {
			return false, err
		}
		return true, j.Patch(ctx, v, mergePatch(map[string]any{
			"metadata": map[string]any{"annotations": map[string]string{v1alpha1.AnnotationBinding: released.Encode()}},
			"spec":     map[string]any{"claim": p.Claim.String()},
		}))
	})
	if apierrors.IsNotFound(err) {
		return undelete.ErrPurged
	}
	if err != nil {
		return err
	}
	short, cancel := context.WithTimeout(ctx, j.Patience)
	defer cancel()
	if _, err := undelete.Run(short, j.Client, v, p.binding); err != nil || p.keepDeleted != nil {
		return err
	}
	if err := j.Patch(ctx, v, mergePatch(map[string]any{"spec": map[string]any{"keepDeleted": nil}})); err != nil {
		fmt.Fprintf(j.Progress, "Volume %s keeps keepDeleted: %v\n", v.Name, err)
	}
	return nil
}
