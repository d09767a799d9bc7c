package share

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/lookup"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// indexVolume is the Volume of a share's pod, or of a user's PersistentVolume.
const indexVolume = "share.volume"

// publishedAddress is the key of the address in the publish context of the CSI driver.
const publishedAddress = "address"

func addIndexes(ctx context.Context, to client.FieldIndexer) error {
	return errors.Join(
		to.IndexField(ctx, &corev1.Pod{}, indexVolume, func(o client.Object) []string { return []string{volumeOfShare(o)} }),
		to.IndexField(ctx, &corev1.PersistentVolume{}, indexVolume, func(o client.Object) []string { return []string{volumeOfUser(o)} }))
}

// volumeOfShare is empty for an object that does not have the labels of a share.
func volumeOfShare(o client.Object) string {
	if o.GetLabels()[v1alpha1.LabelRole] != v1alpha1.RoleShare {
		return ""
	}
	return o.GetLabels()[v1alpha1.LabelVolume]
}

// volumeOfUser is empty unless the object is a PersistentVolume that a user's claim can have.
func volumeOfUser(o client.Object) string {
	p, ok := o.(*corev1.PersistentVolume)
	if !ok || pv.VolumeOf(p) == "" {
		return ""
	}
	if name, isDisk := v1alpha1.ParseHandle(p.Spec.CSI.VolumeHandle); !isDisk {
		return name
	}
	return ""
}

func (r *Reconciler) key(name string) client.ObjectKey {
	return client.ObjectKey{Namespace: r.Settings.Namespace, Name: name}
}

func (r *Reconciler) gather(ctx context.Context, v *v1alpha1.Volume) (state, error) {
	s := state{now: time.Now(), volume: v, refusal: r.refusals[v.Name]}
	for _, read := range []func(context.Context, *state) error{r.readObjects, r.readCluster, r.readUser, r.readClientAddress, r.readDiskRecord,
		r.readAccounts, r.countRestarts, r.trackAdmission} {
		if err := read(ctx, &s); err != nil {
			return s, err
		}
	}
	return s, nil
}

func (r *Reconciler) readObjects(ctx context.Context, s *state) error {
	key := r.key(resources.ShareName(s.volume.Name))
	var errs [6]error
	var pods corev1.PodList
	s.service, errs[0] = lookup.Find[corev1.Service](ctx, r.Client, key)
	s.export, errs[1] = lookup.Find[corev1.Service](ctx, r.Client, r.key(resources.ExportName(s.volume.Name)))
	s.pv, errs[2] = lookup.Find[corev1.PersistentVolume](ctx, r.Client, client.ObjectKey{Name: key.Name})
	s.claim, errs[3] = lookup.Find[corev1.PersistentVolumeClaim](ctx, r.Client, key)
	s.deployment, errs[4] = lookup.Find[appsv1.Deployment](ctx, r.Client, key)
	errs[5] = r.Client.List(ctx, &pods, client.InNamespace(key.Namespace), client.MatchingFields{indexVolume: s.volume.Name})
	s.pods = pods.Items
	return errors.Join(errs[:]...)
}

func (r *Reconciler) readCluster(ctx context.Context, s *state) error {
	var nodes corev1.NodeList
	var pools v1alpha1.StoragePoolList
	err := errors.Join(r.Client.List(ctx, &nodes, client.UnsafeDisableDeepCopy), r.Client.List(ctx, &pools, client.UnsafeDisableDeepCopy))
	s.nodes = nodes.Items
	s.pools = slices.DeleteFunc(pools.Items, func(pool v1alpha1.StoragePool) bool {
		return !slices.ContainsFunc(s.volume.Status.Replicas, func(x v1alpha1.VolumeReplica) bool { return x.Pool == pool.Name && x.Leaving == "" })
	})
	return err
}

func (r *Reconciler) readUser(ctx context.Context, s *state) error {
	var pvs corev1.PersistentVolumeList
	if err := r.Client.List(ctx, &pvs, client.MatchingFields{indexVolume: s.volume.Name}); err != nil {
		return err
	}
	for _, p := range pvs.Items {
		ref := p.Spec.ClaimRef
		if ref == nil || p.Status.Phase != corev1.VolumeBound {
			continue
		}
		claim, err := lookup.Find[corev1.PersistentVolumeClaim](ctx, r.Client, client.ObjectKey{Namespace: ref.Namespace, Name: ref.Name})
		if err != nil {
			return err
		}
		s.bound = s.bound || claim != nil && mayOpen(s.volume, claim)
	}
	return nil
}

// mayOpen is false for the temporary claim of a drill, and for the claim of a standby until its
// Replication has taken the volume. A server would format that volume, so it would count as used.
func mayOpen(v *v1alpha1.Volume, claim *corev1.PersistentVolumeClaim) bool {
	newStandby := claim.Annotations[v1alpha1.AnnotationStandbyOf] != "" && v.Annotations[v1alpha1.AnnotationUnused] == v1alpha1.UnusedYet
	return !newStandby && claim.Labels[v1alpha1.LabelDrill] == ""
}

// readClientAddress finds the address that nodes use, also after the status was lost.
func (r *Reconciler) readClientAddress(ctx context.Context, s *state) error {
	for _, c := range s.volume.Spec.Clients {
		var va storagev1.VolumeAttachment
		if err := r.Client.Get(ctx, client.ObjectKey{Name: resources.AttachmentName(s.volume.Name, c.Node)}, &va); client.IgnoreNotFound(err) != nil {
			return err
		}
		if address := va.Status.AttachmentMetadata[publishedAddress]; strings.HasSuffix(address, fmt.Sprint(":", v1alpha1.PortShare)) {
			s.clientAddress = address
			break
		}
	}
	return nil
}

// readDiskRecord looks only before a start.
func (r *Reconciler) readDiskRecord(ctx context.Context, s *state) error {
	if s.deployment != nil || !s.isNeeded() {
		return nil
	}
	var all storagev1.VolumeAttachmentList
	err := r.Client.List(ctx, &all, client.UnsafeDisableDeepCopy)
	for i := range all.Items {
		a := &all.Items[i]
		if a.Status.Attached && a.DeletionTimestamp == nil && a.Name == resources.AttachmentName(v1alpha1.DiskHandle(s.volume.Name), a.Spec.NodeName) {
			s.diskRecord = a.Name
		}
	}
	return err
}

// trackAdmission remembers since when a client waits. A new operator starts the time again.
func (r *Reconciler) trackAdmission(_ context.Context, s *state) error {
	name := s.volume.Name
	switch _, known := r.waiting[name]; {
	case s.findWaitingClient() == "":
		delete(r.waiting, name)
	case !known:
		r.waiting[name] = s.now
	}
	s.waitingSince = r.waiting[name]
	return nil
}

func (r *Reconciler) readAccounts(ctx context.Context, s *state) error {
	if s.volume.Spec.SMBSecret == "" || !s.isNeeded() {
		return nil
	}
	secret, err := lookup.Find[corev1.Secret](ctx, r.API, r.key(s.volume.Spec.SMBSecret))
	s.accountsMissing = secret == nil || len(secret.Data) == 0
	return err
}

// countRestarts also forgets the shares that have restarted. A new operator does not count the
// restarts that its predecessor has begun.
func (r *Reconciler) countRestarts(ctx context.Context, s *state) error {
	for name, written := range r.restarts {
		d, err := lookup.Find[appsv1.Deployment](ctx, r.Client, r.key(name))
		if err != nil {
			return err
		}
		if d == nil || d.UID != written.UID || isRolledOut(d, written.Generation) {
			delete(r.restarts, name)
		}
	}
	s.restarting = len(r.restarts)
	return nil
}

func isRolledOut(d *appsv1.Deployment, generation int64) bool {
	return d.Status.ObservedGeneration >= generation && d.Status.UpdatedReplicas > 0 && d.Status.AvailableReplicas > 0
}
