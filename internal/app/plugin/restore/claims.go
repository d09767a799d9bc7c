package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/backups"
)

const (
	readyPoll   = 200 * time.Millisecond
	cleanUpTime = 10 * time.Second
)

// Claims restores backups of one store in a cluster.
type Claims struct {
	Client client.Client
	Store  *v1alpha1.BackupStore
	Items  []Item
	Out    io.Writer
}

// Check says why the claims could not be created or bound. It changes nothing.
func (c Claims) Check(ctx context.Context) error {
	if c.Store.Spec.IdentitySecret == "" {
		return fmt.Errorf("BackupStore %s has no private key, which a restore needs; put it into a Secret in Cask's namespace, under the key %s, "+
			"and name that Secret in spec.identitySecret", c.Store.Name, v1alpha1.KeyIdentity)
	}
	var classes storagev1.StorageClassList
	if err := c.Client.List(ctx, &classes); err != nil {
		return fmt.Errorf("list StorageClasses: %w", err)
	}
	var own []string
	for _, class := range classes.Items {
		if class.Provisioner == v1alpha1.DriverName {
			own = append(own, class.Name)
		}
	}
	var volumes corev1.PersistentVolumeList
	if err := c.Client.List(ctx, &volumes); err != nil {
		return fmt.Errorf("list PersistentVolumes: %w", err)
	}
	for _, item := range c.Items {
		if i := slices.IndexFunc(volumes.Items, item.couldBindTo); i >= 0 {
			return fmt.Errorf("claim %s could be bound to the free PersistentVolume %s, and would have that data in place of the backup's; "+
				"give that volume another claim, or choose another --storage-class", item.claimName(), volumes.Items[i].Name)
		}
		if class := *item.Claim.Spec.StorageClassName; !slices.Contains(own, class) {
			return fmt.Errorf("claim %s: Cask has no StorageClass %q in this cluster; choose one of %q with --storage-class", item.claimName(), class, own)
		}
		if err := c.checkItem(ctx, item); err != nil {
			return err
		}
	}
	return nil
}

// couldBindTo: Kubernetes prefers a free PersistentVolume to a new one, whatever the claim's dataSource is.
func (i Item) couldBindTo(p corev1.PersistentVolume) bool {
	want := i.Claim.Spec
	if ref := p.Spec.ClaimRef; ref != nil {
		return ref.UID == "" && ref.Namespace+"/"+ref.Name == i.claimName()
	}
	return cmp.Or(p.Annotations[corev1.BetaStorageClassAnnotation], p.Spec.StorageClassName) == *want.StorageClassName &&
		ptr.Equal(p.Spec.VolumeMode, want.VolumeMode) && p.Spec.Capacity.Storage().Cmp(*want.Resources.Requests.Storage()) >= 0
}

func (c Claims) checkItem(ctx context.Context, item Item) error {
	if err := backups.CheckNamespace(c.Store, item.Claim.Namespace); err != nil {
		return err
	}
	for _, o := range []client.Object{item.Claim.DeepCopy(), item.Content.DeepCopy(), item.Snapshot.DeepCopy()} {
		if err := c.Client.Create(ctx, o, client.DryRunAll); err != nil {
			return explainRefusal(item, err)
		}
	}
	return nil
}

func explainRefusal(item Item, err error) error {
	switch {
	case apierrors.IsAlreadyExists(err):
		return fmt.Errorf("claim %s exists already, and a restore overwrites nothing; choose another name with --name or --suffix, "+
			"or another --namespace", item.claimName())
	case meta.IsNoMatchError(err):
		return fmt.Errorf("this cluster has no VolumeSnapshots, which a restore needs; see docs/snapshots.md: %w", err)
	case apierrors.IsNotFound(err):
		return fmt.Errorf("claim %s: %w; create the namespace, or choose another one with --namespace", item.claimName(), err)
	}
	return fmt.Errorf("claim %s: %w", item.claimName(), err)
}

// Print writes the objects as YAML, for kubectl apply.
func (c Claims) Print() error {
	for _, item := range c.Items {
		for _, o := range []client.Object{item.Content, item.Snapshot, item.Claim} {
			text, err := yaml.Marshal(o)
			if err == nil {
				_, err = fmt.Fprintf(c.Out, "---\n%s", text)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// Create makes the claims when the cluster has found each backup. If it does not before ctx ends,
// Create leaves nothing behind.
func (c Claims) Create(ctx context.Context) error {
	if err := c.createSnapshots(ctx); err != nil {
		return errors.Join(err, c.deleteSnapshots(ctx, c.Items))
	}
	for n, item := range c.Items {
		if err := c.Client.Create(ctx, item.Claim); err != nil {
			return errors.Join(explainRefusal(item, err), c.deleteSnapshots(ctx, c.Items[n:]))
		}
		fmt.Fprintf(c.Out, "claim %s is created from %s\n", item.claimName(), item.Backup.ID)
		c.warnIfOpen(ctx, item.Claim)
		if item.Backup.Damaged {
			fmt.Fprintln(c.Out, "  This backup is known to be damaged. The rest is restored, and `kubectl cask explain` names the ranges.")
		}
	}
	_, err := fmt.Fprintf(c.Out, "Pods can use the claims now. When they are bound, this removes the other objects, and keeps the backups:\n"+
		"  kubectl delete volumesnapshots,volumesnapshotcontents -A -l %s=%s\n", LabelRun, c.Items[0].Content.GetLabels()[LabelRun])
	return err
}

// warnIfOpen: a backup opens no share, but a StorageClass can, and the backup has chosen that.
func (c Claims) warnIfOpen(ctx context.Context, claim *corev1.PersistentVolumeClaim) {
	var class storagev1.StorageClass
	isShare := slices.Contains(claim.Spec.AccessModes, corev1.ReadWriteMany) && *claim.Spec.VolumeMode == corev1.PersistentVolumeFilesystem
	if !isShare || c.Client.Get(ctx, client.ObjectKey{Name: *claim.Spec.StorageClassName}, &class) != nil {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(class.Parameters)) {
		opens := strings.EqualFold(name, "nfsAllow") || strings.EqualFold(name, "smbSecret")
		if value := class.Parameters[name]; opens && value != "" {
			fmt.Fprintf(c.Out, "  StorageClass %s opens this share to machines outside the cluster (%s: %s).\n", class.Name, name, value)
		}
	}
}

func (c Claims) createSnapshots(ctx context.Context) error {
	for _, item := range c.Items {
		for _, o := range []*unstructured.Unstructured{item.Content, item.Snapshot} {
			if err := c.Client.Create(ctx, o); err != nil {
				return fmt.Errorf("create %s %s: %w", o.GetKind(), o.GetName(), err)
			}
		}
	}
	for _, item := range c.Items {
		if err := c.awaitReady(ctx, item); err != nil {
			return err
		}
	}
	return nil
}

// awaitReady spares the claim the provisioner's growing pauses between attempts. The error of a
// snapshot does not end the wait, because the sidecar also records those that pass.
func (c Claims) awaitReady(ctx context.Context, item Item) error {
	why := "no reason is recorded; check that the snapshot controller runs"
	err := wait.PollUntilContextCancel(ctx, readyPoll, true, func(ctx context.Context) (bool, error) {
		ready := false
		for _, o := range []*unstructured.Unstructured{item.Content.DeepCopy(), item.Snapshot.DeepCopy()} {
			if err := c.Client.Get(ctx, client.ObjectKeyFromObject(o), o); err != nil {
				return false, nil //nolint:nilerr // it is read again
			}
			ready, _, _ = unstructured.NestedBool(o.Object, "status", "readyToUse")
			if message, _, _ := unstructured.NestedString(o.Object, "status", "error", "message"); message != "" {
				why = message
			}
		}
		return ready, nil
	})
	if err != nil {
		return fmt.Errorf("the cluster has not found %s in time, so no claim was created: %s", item.Backup.ID, why)
	}
	return nil
}

// deleteSnapshots deletes the objects of these items that were created.
func (c Claims) deleteSnapshots(ctx context.Context, items []Item) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTime)
	defer cancel()
	var failed []error
	for _, item := range items {
		for _, o := range []*unstructured.Unstructured{item.Snapshot, item.Content} {
			if uid := o.GetUID(); uid != "" {
				failed = append(failed, client.IgnoreNotFound(c.Client.Delete(ctx, o, client.Preconditions{UID: &uid})))
			}
		}
	}
	return errors.Join(failed...)
}

// FindInCluster returns a backup that this cluster has taken, with the rest of its group. That needs
// no access to the bucket. It returns nothing if the cluster does not know all of them.
func FindInCluster(ctx context.Context, c client.Reader, id backups.ID) ([]Backup, error) {
	var list v1alpha1.BackupList
	if err := c.List(ctx, &list, client.MatchingLabels{v1alpha1.LabelStore: id.Store}); err != nil {
		return nil, fmt.Errorf("list Backups: %w", err)
	}
	own := slices.DeleteFunc(list.Items, func(b v1alpha1.Backup) bool { return b.Imported() })
	i := slices.IndexFunc(own, func(b v1alpha1.Backup) bool { return backups.IDOf(&b) == id })
	if i < 0 {
		return nil, nil
	}
	var found []Backup
	group := own[i].Labels[v1alpha1.LabelGroup]
	for n, b := range own {
		if n != i && (group == "" || b.Labels[v1alpha1.LabelGroup] != group) {
			continue
		}
		if !b.Stored() || b.DeletionTimestamp != nil {
			return nil, nil
		}
		from := b.Spec.Source
		found = append(found, Backup{ID: backups.IDOf(&b).String(), Claim: from.Claim, Size: uint64(from.Size.Value()), //nolint:gosec // a volume's size
			TakenAt: from.TakenAt.Time, Group: group, Damaged: b.Damaged() || b.Status.LostBytes > 0})
	}
	if len(found) < int(own[i].Spec.Source.GroupSize) {
		return nil, nil
	}
	return found, nil
}
