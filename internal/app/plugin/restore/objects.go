package restore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cask-storage/cask/api/v1alpha1"
)

const (
	snapshotGroup = "snapshot.storage.k8s.io"
	// LabelRun is on the VolumeSnapshots and VolumeSnapshotContents of one command.
	LabelRun = "cask.storage/restore"
)

// Options say how the claims differ from those that were backed up. An empty field changes nothing.
type Options struct {
	Namespace, StorageClass string
	Name                    string // of the only claim
	Suffix                  string // for the names of all claims
	// Run makes the names of the other objects unique: a few lowercase letters and digits.
	Run string
}

// Item has the objects that restore one backup.
type Item struct {
	Backup            Backup
	Content, Snapshot *unstructured.Unstructured
	Claim             *corev1.PersistentVolumeClaim
}

func (i Item) claimName() string { return i.Claim.Namespace + "/" + i.Claim.Name }

// Plan builds the objects for these backups. Pure.
func Plan(all []Backup, o Options) ([]Item, error) {
	if o.Name != "" && len(all) > 1 {
		return nil, fmt.Errorf("--name is for one claim, and this restores %d; use --suffix or --namespace, or --only for one member of a group", len(all))
	}
	var items []Item
	for n, b := range all {
		claim, err := buildClaim(b, o)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", printable(b.ID), err)
		}
		name := fmt.Sprintf("restore-%s-%d", o.Run, n)
		claim.Spec.DataSource = &corev1.TypedLocalObjectReference{APIGroup: new(snapshotGroup), Kind: "VolumeSnapshot", Name: name}
		item := Item{Backup: b, Claim: claim,
			Content: buildObject("VolumeSnapshotContent", "cask-"+name, o.Run, map[string]any{
				"driver": v1alpha1.DriverName, "deletionPolicy": "Retain", "sourceVolumeMode": string(*claim.Spec.VolumeMode),
				"source":            map[string]any{"snapshotHandle": b.ID},
				"volumeSnapshotRef": map[string]any{"namespace": claim.Namespace, "name": name}}),
			Snapshot: buildObject("VolumeSnapshot", name, o.Run, map[string]any{"source": map[string]any{"volumeSnapshotContentName": "cask-" + name}})}
		item.Snapshot.SetNamespace(claim.Namespace)
		if slices.ContainsFunc(items, func(other Item) bool { return other.claimName() == item.claimName() }) {
			return nil, fmt.Errorf("two backups would become claim %s; restore them one by one, each with --name", item.claimName())
		}
		items = append(items, item)
	}
	return items, nil
}

func buildObject(kind, name, run string, spec map[string]any) *unstructured.Unstructured {
	o := &unstructured.Unstructured{Object: map[string]any{"apiVersion": snapshotGroup + "/v1", "kind": kind, "spec": spec}}
	o.SetName(name)
	o.SetLabels(map[string]string{LabelRun: run})
	return o
}

// buildClaim keeps the labels only with the name: a copy next to the original must not join its
// policies and its Replication.
func buildClaim(b Backup, o Options) (*corev1.PersistentVolumeClaim, error) {
	was := b.Claim
	namespace, name := cmp.Or(o.Namespace, was.Namespace), cmp.Or(o.Name, was.Name)
	if namespace == "" || name == "" {
		return nil, errors.New("the backup does not say which claim it was; give --namespace and --name")
	}
	name += o.Suffix
	if wrong := slices.Concat(validation.IsDNS1123Label(namespace), validation.IsDNS1123Subdomain(name)); len(wrong) > 0 {
		return nil, fmt.Errorf("%q cannot be the namespace and name of a claim: %s", namespace+"/"+name, wrong[0])
	}
	claim := &corev1.PersistentVolumeClaim{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "PersistentVolumeClaim"},
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Spec: corev1.PersistentVolumeClaimSpec{
			StorageClassName: new(strings.TrimSpace(cmp.Or(o.StorageClass, was.StorageClass))),
			VolumeMode:       new(cmp.Or(corev1.PersistentVolumeMode(was.VolumeMode), corev1.PersistentVolumeFilesystem)),
			Resources:        corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: *b.quantity()}},
		},
	}
	if name == was.Name {
		claim.Labels = was.Labels
	}
	for _, mode := range was.AccessModes {
		claim.Spec.AccessModes = append(claim.Spec.AccessModes, corev1.PersistentVolumeAccessMode(mode))
	}
	if claim.Spec.AccessModes == nil {
		claim.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	}
	return claim, nil
}
