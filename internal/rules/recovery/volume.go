package recovery

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/block/origin"
	"github.com/cask-storage/cask/pkg/store"
)

// maxReplicas is the limit of the Volume's schema.
const maxReplicas = 7

// planVolume decides everything that does not depend on other volumes.
func (p *planner) planVolume(name string, extents []Extent) *found {
	f := &found{Volume: &Volume{Name: name, Action: Recover}}
	f.chooseExtents(extents, p.Options)
	if f.newest != nil {
		f.FormerClaim = f.newest.about.Spec.Claim
		if b := f.newest.about.Binding; b != nil {
			f.FormerClaim = b.Claim().String()
		}
	}
	f.named = p.names(name, f.FormerClaim)
	if f.best == nil {
		return f
	}
	f.Loss, f.Known = f.describeLoss(), f.listKnown()
	if have := p.volumes[name]; have != nil {
		f.useExisting(have)
	} else {
		f.Object = f.buildObject()
	}
	f.Size = f.Object.Spec.Size.String()
	p.planSnapshots(f)
	if f.isDeleted() && !f.named && len(f.Snapshots) == 0 && p.volumes[name] == nil {
		f.Action, f.Reason = Skip, "it was deleted; to get it back all the same, run: kubectl cask recover "+name
	}
	if f.Loss != "" && !p.AcceptLoss {
		f.block("bring back the missing nodes and disks, or add --accept-loss")
	}
	return f
}

func (f *found) isDeleted() bool { return f.current && f.newest.about.Deleted }

// listKnown tells the operator which IDs and epochs it must not use again.
func (f *found) listKnown() (known v1alpha1.KnownReplicas) {
	reserve := func(id string) { known.Next = max(known.Next, replicaNumber(id)+1) }
	known.Promised = 1
	for _, c := range f.extents {
		reserve(c.Replica)
		known.Promised = max(known.Promised, int64(min(c.Report.Promised, 1<<62))) //nolint:gosec // bounded
		if c.leftOut == "" {
			known.Replicas = append(known.Replicas, v1alpha1.KnownReplica{ID: c.Replica, Node: c.Node, Pool: c.Pool})
		}
		if c.record != nil {
			for _, id := range slices.Concat(c.record.Voters, c.record.Joining) {
				reserve(string(id))
			}
		}
	}
	return known
}

// replicaNumber is the number in the ID of a replica, or -1.
func replicaNumber(id string) int32 {
	var n int32
	if _, err := fmt.Sscanf(id, "r%d", &n); err != nil {
		return -1
	}
	return n
}

// useExisting continues with a Volume of an interrupted recovery, or one from a backup.
func (f *found) useExisting(have *v1alpha1.Volume) {
	f.Object = have.DeepCopy()
	if have.DeletionTimestamp != nil || len(have.OwnerReferences) > 0 {
		f.block("its Volume is deleted or has an owner, and adopted extents would be deleted with it; see kubectl cask explain %s", have.Name)
	}
	var known v1alpha1.KnownReplicas
	_ = json.Unmarshal([]byte(have.Annotations[v1alpha1.AnnotationReplicas]), &known) // then it knows nothing
	for _, r := range known.Replicas {
		if replicaNumber(r.ID) >= f.Known.Next {
			f.Loss = fmt.Sprintf("its Volume names replica %s on node %s, which is missing and newer than all extents: any amount of writes may be lost", r.ID, r.Node)
		}
	}
	f.Known.Next = max(f.Known.Next, known.Next)
}

// buildObject returns the Volume to create. Its annotations keep the operator from placing it.
func (f *found) buildObject() *v1alpha1.Volume {
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: f.Name}}
	if f.newest == nil {
		v.Spec = f.guessSpec()
	} else {
		about := f.newest.about
		v.Spec, v.Labels, v.Annotations = *about.Spec.DeepCopy(), maps.Clone(about.Labels), maps.Clone(about.Annotations)
		if _, standby := v.Labels[v1alpha1.LabelStandby]; standby {
			f.note("it is a standby volume, and no node can attach it until its Replication is promoted")
		}
		f.checkShareAccess(&v.Spec)
	}
	metav1.SetMetaDataAnnotation(&v.ObjectMeta, v1alpha1.AnnotationRecovering, "true")
	var head uint64
	if v.Spec.Source != nil {
		head = origin.Head(uint64(max(v.Spec.Source.Size.Value(), 0))) //nolint:gosec // not negative
	}
	for _, c := range f.used() { // it may have grown since it was described
		if size := toQuantity(max(c.Report.Size, head) - head); size.Cmp(v.Spec.Size) > 0 {
			v.Spec.Size = size
		}
		v.Spec.EncryptionAtRest = v.Spec.EncryptionAtRest || c.Report.KeyID != ""
	}
	if v.PinnedNode() != "" {
		v.Spec.PreferredNode = f.best.Node
	}
	return v
}

// checkShareAccess opens a share again only if no later description can have closed it.
func (f *found) checkShareAccess(spec *v1alpha1.VolumeSpec) {
	switch {
	case !spec.Share || !spec.IsOpen():
	case f.current:
		f.note("it is a share that is open to machines outside the cluster, as before: nfsAllow %q, smbSecret %q", spec.NFSAllow, spec.SMBSecret)
	default:
		f.note("its description is out of date, so the share stays closed to machines outside the cluster; it had nfsAllow %q, smbSecret %q", spec.NFSAllow, spec.SMBSecret)
		spec.NFSAllow, spec.SMBSecret = nil, ""
	}
}

// guessSpec gives a volume without a description the settings that its extents show, and defaults.
func (f *found) guessSpec() v1alpha1.VolumeSpec {
	r := f.best.Report
	spec := v1alpha1.VolumeSpec{Replicas: int32(min(len(f.used()), maxReplicas)), //nolint:gosec // bounded
		RecordSize: fmt.Sprintf("%dKi", r.RecordSize>>10), Authentication: v1alpha1.AuthenticationNodes}
	f.note("its extents have no description: it gets replicas: %d and default settings", spec.Replicas)
	if r.Copy == nil {
		return spec
	}
	spec.Source = &v1alpha1.VolumeSource{Snapshot: f.Name + "-source", Size: toQuantity(r.Copy.Size)} // see linkCopies
	// Its application could have written the head, to read the snapshot of another namespace.
	if !r.Copy.Copied && !f.named {
		f.block("its content says that it is an unfinished copy of %.100q; if that is plausible, run: kubectl cask recover %s", r.Copy.Source, f.Name)
	}
	return spec
}

func toQuantity(bytes uint64) resource.Quantity {
	return *resource.NewQuantity(int64(min(bytes, 16*store.MaxVolumeSize)), resource.BinarySI) //nolint:gosec // bounded
}
