package pv

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Annotations of Kubernetes. Without them it would neither delete a volume nor let Cask expand it.
const (
	annotationProvisionedBy = "pv.kubernetes.io/provisioned-by"
	annotationProvisioner   = "volume.kubernetes.io/storage-provisioner"
)

// maxMetadata bounds the bytes of a claim's labels in a Binding, and those of its annotations.
const maxMetadata = 8 << 10

// Binding is what it takes to create the PersistentVolume and the claim of a Volume again. It is
// stored as JSON in v1alpha1.AnnotationBinding and in extents, so fields can only be added. It
// names Secrets, and has none of their content.
type Binding struct {
	Namespace string      `json:"namespace"`
	Name      string      `json:"name"`
	Created   metav1.Time `json:"created,omitzero"` // of the claim
	// Released says that the claim was deleted, or is no longer bound to the volume.
	Released    bool              `json:"released,omitempty"`
	Labels      map[string]string `json:"labels,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"` // without those of Kubernetes

	Class           string                               `json:"class,omitempty"`
	AttributesClass string                               `json:"attributesClass,omitempty"`
	AccessModes     []corev1.PersistentVolumeAccessMode  `json:"accessModes,omitempty"`
	VolumeMode      corev1.PersistentVolumeMode          `json:"volumeMode,omitempty"`
	FileSystem      string                               `json:"fileSystem,omitempty"`
	MountOptions    []string                             `json:"mountOptions,omitempty"`
	ReclaimPolicy   corev1.PersistentVolumeReclaimPolicy `json:"reclaimPolicy,omitempty"`
	ReadOnly        bool                                 `json:"readOnly,omitempty"`
	StageSecret     *corev1.SecretReference              `json:"stageSecret,omitempty"`
	PublishSecret   *corev1.SecretReference              `json:"publishSecret,omitempty"`
}

// Describe returns the binding of a PersistentVolume of Cask that has a claimRef. claim is nil if
// it is gone; the binding is then released, and has no labels or annotations.
func Describe(p *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim) Binding {
	s := &p.Spec
	b := Binding{
		Namespace: s.ClaimRef.Namespace, Name: s.ClaimRef.Name, Released: claim == nil,
		Class: s.StorageClassName, AccessModes: s.AccessModes, MountOptions: s.MountOptions, ReclaimPolicy: s.PersistentVolumeReclaimPolicy,
		FileSystem: s.CSI.FSType, ReadOnly: s.CSI.ReadOnly, StageSecret: s.CSI.NodeStageSecretRef, PublishSecret: s.CSI.NodePublishSecretRef,
	}
	if s.VolumeMode != nil {
		b.VolumeMode = *s.VolumeMode
	}
	if s.VolumeAttributesClassName != nil {
		b.AttributesClass = *s.VolumeAttributesClassName
	}
	if claim != nil {
		annotations := maps.Clone(claim.Annotations)
		maps.DeleteFunc(annotations, func(key, _ string) bool { return belongsToKubernetes(key) })
		b.Created, b.Labels, b.Annotations = claim.CreationTimestamp, keepIfSmall(claim.Labels), keepIfSmall(annotations)
	}
	return b
}

func belongsToKubernetes(key string) bool {
	domain, _, hasDomain := strings.Cut(key, "/")
	return hasDomain && (strings.HasSuffix("."+domain, ".kubernetes.io") || strings.HasSuffix("."+domain, ".k8s.io"))
}

func keepIfSmall(m map[string]string) map[string]string {
	n := 0
	for key, value := range m {
		n += len(key) + len(value)
	}
	if n == 0 || n > maxMetadata {
		return nil
	}
	return m
}

// BindingOf reads v1alpha1.AnnotationBinding. It returns nil if the Volume has none that is valid.
func BindingOf(v *v1alpha1.Volume) *Binding {
	var b Binding
	if json.Unmarshal([]byte(v.Annotations[v1alpha1.AnnotationBinding]), &b) != nil || b.Namespace == "" || b.Name == "" {
		return nil
	}
	return &b
}

// Encode returns the value of v1alpha1.AnnotationBinding.
func (b Binding) Encode() string {
	text, _ := json.Marshal(b) // no field can fail
	return string(text)
}

// Claim is the namespace and name of the claim.
func (b Binding) Claim() types.NamespacedName {
	return types.NamespacedName{Namespace: b.Namespace, Name: b.Name}
}

// For returns the binding for a claim. A claim of another name gets no labels or annotations: a
// GitOps tool would take it for its own, and prune it. Its PersistentVolume is retained, because
// such a claim is often deleted to get the first name back.
func (b Binding) For(claim types.NamespacedName) Binding {
	if claim != b.Claim() {
		b.Namespace, b.Name, b.Labels, b.Annotations = claim.Namespace, claim.Name, nil, nil
		b.ReclaimPolicy = corev1.PersistentVolumeReclaimRetain
	}
	b.Released = false
	return b
}

// Objects returns a PersistentVolume with the name of the Volume, and a claim. They bind only to
// each other. The claimRef has no UID, so Kubernetes cannot take the claim for deleted.
func (b Binding) Objects(v *v1alpha1.Volume) (*corev1.PersistentVolume, *corev1.PersistentVolumeClaim) {
	size := corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(v.CurrentSize(), resource.BinarySI)}
	mode, modes := cmp.Or(b.VolumeMode, corev1.PersistentVolumeFilesystem), b.AccessModes
	if v.Spec.Share { // the driver mounts it only in this way
		mode = corev1.PersistentVolumeFilesystem
		if !slices.Contains(modes, corev1.ReadWriteMany) {
			modes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany}
		}
	}
	if len(modes) == 0 {
		modes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	}
	p := &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: v.Name, Annotations: map[string]string{annotationProvisionedBy: v1alpha1.DriverName}},
		Spec: corev1.PersistentVolumeSpec{
			Capacity: size, AccessModes: modes, VolumeMode: &mode, StorageClassName: b.Class, MountOptions: b.MountOptions,
			PersistentVolumeReclaimPolicy: cmp.Or(b.ReclaimPolicy, corev1.PersistentVolumeReclaimRetain),
			ClaimRef:                      &corev1.ObjectReference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: b.Namespace, Name: b.Name},
			NodeAffinity:                  nodeAffinity(v.PinnedNode()),
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{
				Driver: v1alpha1.DriverName, VolumeHandle: v.Name, FSType: b.FileSystem, ReadOnly: b.ReadOnly,
				NodeStageSecretRef: b.StageSecret, NodePublishSecretRef: b.PublishSecret,
			}},
		},
	}
	claim := &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: b.Namespace, Name: b.Name, Labels: maps.Clone(b.Labels), Annotations: maps.Clone(b.Annotations)},
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: modes, VolumeMode: &mode, StorageClassName: &b.Class, VolumeName: p.Name,
			Resources: corev1.VolumeResourceRequirements{Requests: size.DeepCopy()},
		},
	}
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, annotationProvisioner, v1alpha1.DriverName)
	if b.AttributesClass != "" {
		p.Spec.VolumeAttributesClassName, claim.Spec.VolumeAttributesClassName = &b.AttributesClass, &b.AttributesClass
	}
	return p, claim
}

// nodeAffinity uses the topology key and value of the CSI driver.
func nodeAffinity(node string) *corev1.VolumeNodeAffinity {
	const maxLabel = 63
	if node == "" {
		return nil
	}
	if len(node) > maxLabel {
		node = "sha256_" + v1alpha1.NodeLabel(node)
	}
	onNode := corev1.NodeSelectorRequirement{Key: v1alpha1.LabelNode, Operator: corev1.NodeSelectorOpIn, Values: []string{node}}
	return &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{
		NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{onNode}}},
	}}
}
