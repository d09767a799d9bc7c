package drill

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	storagehelpers "k8s.io/component-helpers/storage/volume"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/proof"
)

// buildClaim is an ordinary restore. It has none of the live claim's labels, which others select by.
func (p *pass) buildClaim(m v1alpha1.DrillMember) *corev1.PersistentVolumeClaim {
	c := &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: p.key.Namespace, Name: p.claimName(m.Claim),
			Annotations: map[string]string{v1alpha1.AnnotationSkipBin: "true", v1alpha1.AnnotationGrowTo: v1alpha1.GrowOff}},
		Spec: corev1.PersistentVolumeClaimSpec{
			StorageClassName: &m.StorageClass,
			AccessModes:      []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			Resources:        corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(m.Size, resource.BinarySI)}},
			DataSource:       &corev1.TypedLocalObjectReference{APIGroup: ptr.To(snapshotGroup), Kind: "VolumeSnapshot", Name: m.Snapshot},
		},
	}
	if m.Block {
		c.Spec.VolumeMode = ptr.To(corev1.PersistentVolumeBlock)
	}
	if m.Node != "" { // in place of the scheduler: no pod uses this claim before the Job
		c.Annotations[storagehelpers.AnnSelectedNode] = m.Node
	}
	return c
}

// buildAliasPV is bound in advance, and its deletion deletes no data.
func (p *pass) buildAliasPV(restored *corev1.PersistentVolume, name string, mode corev1.PersistentVolumeMode) *corev1.PersistentVolume {
	from := restored.Spec.DeepCopy()
	alias := &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PersistentVolumeSpec{
			PersistentVolumeSource:        from.PersistentVolumeSource,
			Capacity:                      from.Capacity,
			NodeAffinity:                  from.NodeAffinity,
			AccessModes:                   []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			VolumeMode:                    &mode,
			PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimRetain,
			ClaimRef:                      &corev1.ObjectReference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: p.settings.Namespace, Name: name},
		},
	}
	if mode == corev1.PersistentVolumeFilesystem {
		alias.Spec.MountOptions = from.MountOptions
	}
	return alias
}

func (p *pass) buildAliasClaim(alias *corev1.PersistentVolume) *corev1.PersistentVolumeClaim {
	from := alias.Spec.DeepCopy()
	return &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: p.settings.Namespace, Name: alias.Name,
			Annotations: map[string]string{v1alpha1.AnnotationGrowTo: v1alpha1.GrowOff}},
		Spec: corev1.PersistentVolumeClaimSpec{
			StorageClassName: ptr.To(""), VolumeName: alias.Name, VolumeMode: from.VolumeMode, AccessModes: from.AccessModes,
			Resources: corev1.VolumeResourceRequirements{Requests: from.Capacity},
		},
	}
}

func (p *pass) buildPod(step string, m v1alpha1.DrillMember, alias string) *corev1.Pod {
	pod := resources.DrillPod{Name: podName(step, m), Claim: alias}
	switch step {
	case v1alpha1.DrillCompare:
		id, _ := backups.ParseID(m.Backup) // storeOf has read it
		return p.settings.ComparePod(resources.Mover{Name: pod.Name, Store: p.storeOf(m), Identity: true, Command: proof.CommandCompare,
			Task: proof.CompareTask{Series: id.Series, Point: id.Point, Member: id.Member, Device: resources.DrillDevice}}, alias)
	case v1alpha1.DrillReplay:
		return p.settings.ReplayPod(pod)
	}
	return p.settings.CheckPod(pod)
}

// storeOf returns nil if the store of a backup does not exist.
func (s state) storeOf(m v1alpha1.DrillMember) *v1alpha1.BackupStore {
	id, _ := backups.ParseID(m.Backup) // no store has the empty name
	return s.stores[id.Store]
}
