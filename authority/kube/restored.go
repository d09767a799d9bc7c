package kube

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/target"
)

// awaitsOperator reports whether a Snapshot may be from a backup that the operator has not marked
// yet. A backup can bring the finalizer along.
func (v *Volume) awaitsOperator(s *v1alpha1.Snapshot) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	adopted := v.latest != nil && meta.FindStatusCondition(v.latest.Status.Conditions, v1alpha1.ConditionRestored) != nil
	return adopted && s.Annotations[v1alpha1.AnnotationFirstUID] == ""
}

// recoverSnapshot fills in the status of a restored Snapshot, from its handle and the snapshot
// that the replicas have. Taking it again would give it today's content.
func (v *Volume) recoverSnapshot(ctx context.Context, t target.Past, s *v1alpha1.Snapshot) error {
	unclaimed, err := v.unclaimedSnapshots(ctx, t, s)
	if err != nil {
		return err
	}
	volume, position, _ := strings.Cut(strings.ToLower(strings.TrimSpace(s.Annotations[v1alpha1.AnnotationHandle])), "/")
	var epoch, seq int64
	_, malformed := fmt.Sscanf(position, "%d.%d", &epoch, &seq)
	first := s.Annotations[v1alpha1.AnnotationFirstUID]
	i := slices.IndexFunc(unclaimed, func(x target.Snapshot) bool {
		return signed(uint64(x.Seq)) == seq && (x.Name == first || first == v1alpha1.UnknownUID || !s.Recreated())
	})
	if malformed != nil || volume != v.o.Volume || i < 0 {
		return v.askForHandle(ctx, s, unclaimed)
	}
	st := &s.Status
	st.Epoch, st.Seq, st.StoredAs = epoch, seq, unclaimed[i].Name
	st.Size, st.TakenAt = resource.NewQuantity(signed(unclaimed[i].Size), resource.BinarySI), &s.CreationTimestamp
	message := fmt.Sprintf("operation %d of the volume; the object was restored", seq)
	if at, err := time.Parse(time.RFC3339, s.Annotations[v1alpha1.AnnotationTakenAt]); err == nil {
		st.TakenAt = &metav1.Time{Time: at}
	} else {
		message += ", and takenAt is the time of that"
	}
	if s.Spec.Group != nil {
		st.Step = v1alpha1.StepEnded
	}
	setReady(s, metav1.ConditionTrue, "Taken", message)
	return v.snapshots.updateSnapshot(ctx, s)
}

// unclaimedSnapshots lists the snapshots of the volume that no object but own stands for. With two
// objects, the deletion of one would drop the content of the other.
func (v *Volume) unclaimedSnapshots(ctx context.Context, t target.Past, own *v1alpha1.Snapshot) ([]target.Snapshot, error) {
	stored, err := t.Snapshots(ctx)
	if err != nil {
		return nil, err
	}
	objects, err := v.snapshots.listSnapshots(ctx, metav1.ListOptions{LabelSelector: v1alpha1.LabelVolume + "=" + v.o.Volume})
	if err != nil {
		return nil, err
	}
	claimed := map[string]bool{}
	for _, o := range objects.Items {
		if o.UID != own.UID {
			claimed[o.StoredName()] = true
		}
	}
	return slices.DeleteFunc(stored, func(x target.Snapshot) bool {
		return claimed[x.Name] || uuid.Validate(x.Name) != nil // other names are the target's own
	}), nil
}

// askForHandle says that a restored Snapshot has no content, and names the command that gives it one.
func (v *Volume) askForHandle(ctx context.Context, s *v1alpha1.Snapshot, unclaimed []target.Snapshot) error {
	message := "the object was restored from a backup, and the volume no longer has its content; delete it"
	if len(unclaimed) > 0 {
		var handles []string
		for _, x := range unclaimed[max(0, len(unclaimed)-8):] {
			handles = append(handles, fmt.Sprintf("%s/%d.%d", v.o.Volume, x.Epoch, x.Seq))
		}
		message = fmt.Sprintf("the object was restored from a backup, and does not name a snapshot that the volume has. Delete it, or run: "+
			"kubectl annotate snapshots.cask.storage %s --overwrite %s=HANDLE, with the snapshotHandle of its VolumeSnapshotContent. "+
			"If it has none, choose from the newest snapshots without an object: %s", s.Name, v1alpha1.AnnotationHandle, strings.Join(handles, ", "))
	}
	if c := meta.FindStatusCondition(s.Status.Conditions, v1alpha1.ConditionReady); c != nil && c.Message == cut(message) {
		return nil
	}
	setReady(s, metav1.ConditionFalse, "ContentUnknown", message)
	return v.snapshots.updateSnapshot(ctx, s)
}
