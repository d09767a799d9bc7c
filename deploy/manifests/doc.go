// Package manifests builds what an installation of Cask consists of: the
// objects of deploy/cask-operator.yaml and of the Helm chart, from one source.
// Pure; the program in deploy/generate writes the files. CRDs and the roles of
// the operator and the target come from controller-gen, by markers next to the
// types and the code; the other roles are written down here, each with its
// reasons.
package manifests

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Params are what an installation can choose.
type Params struct {
	Namespace        string
	ImagePrefix      string // before "operator:tag", e.g. "localhost/cask-"
	ImageTag         string
	ProvisionerImage string
	AttacherImage    string
	ResizerImage     string
	SnapshotterImage string
	// SnapshotControllerImage is for SnapshotController only.
	SnapshotControllerImage string
	PullPolicy              string // of all pods; empty: Kubernetes decides
	PullSecrets             string // names of Secrets for the registry, separated by commas
	NodeFailureGrace        string // Go duration; 0s never moves pods from a lost node
	OperatorReplicas        int32
	KubeletDir              string // the --root-dir of the kubelets
	TrimInterval            string // Go duration; 0 turns trims off
	// The priority classes: of the operator and the CSI controller, of what the
	// volumes of a node need there, and of targets and replicas.
	ControlPriority, NodePriority, VolumePriority string
	VolumeTolerations                             string // of targets and replicas, as JSON

	chart bool // leave places for values that are lists or maps
}

const (
	defaultKubeletDir   = "/var/lib/kubelet"
	defaultTrimInterval = "24h"
)

// Defaults install locally built images.
func Defaults() Params {
	return Params{
		Namespace:        v1alpha1.Namespace,
		ImagePrefix:      "localhost/cask-",
		ImageTag:         "dev",
		ProvisionerImage: "localhost/csi-provisioner:dev",
		AttacherImage:    "localhost/csi-attacher:dev",
		ResizerImage:     "localhost/csi-resizer:dev",
		SnapshotterImage: "localhost/csi-snapshotter:dev",

		SnapshotControllerImage: "localhost/csi-snapshot-controller:dev",
		NodeFailureGrace:        "8s",
		OperatorReplicas:        2,
		KubeletDir:              defaultKubeletDir,
		TrimInterval:            defaultTrimInterval,

		ControlPriority:   priorityControl,
		NodePriority:      priorityCritical,
		VolumePriority:    priorityCritical,
		VolumeTolerations: "[]",
	}
}

// Generated is what controller-gen made, CRDs and roles, and the example's
// StorageClasses. Namespaces in it are replaced.
type Generated struct {
	CRDs, Roles, Classes []client.Object
	SnapshotCRDs         []client.Object // of Kubernetes' VolumeSnapshots
}

// Group is one file of the chart.
type Group struct {
	Name    string
	Objects []client.Object
}

// NamespaceObject is where everything goes; a chart leaves it to Helm. Pods with
// host access live here, so its pod security level says so.
func (p Params) NamespaceObject() *corev1.Namespace {
	return &corev1.Namespace{
		TypeMeta: typeMeta("v1", "Namespace"),
		ObjectMeta: metav1.ObjectMeta{Name: p.Namespace, Labels: map[string]string{
			"pod-security.kubernetes.io/enforce": "privileged",
		}},
	}
}

// Groups are all objects of an installation but its namespace, in the order to
// apply them.
func (p Params) Groups(g Generated) []Group {
	return []Group{
		{"crds", g.CRDs},
		{"rbac", p.rbac(g.Roles)},
		{"priorities", p.priorities()},
		{"operator", []client.Object{p.operator()}},
		{"csi", []client.Object{p.csiDriver(), p.snapshotterDefaults(), p.csiController(), p.csiNode(), p.attach()}},
	}
}

func typeMeta(version, kind string) metav1.TypeMeta {
	return metav1.TypeMeta{APIVersion: version, Kind: kind}
}

func (p Params) meta(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: p.Namespace, Name: name, Labels: labelsOf(name)}
}

func clusterMeta(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: name, Labels: labelsOf(name)}
}

func labelsOf(name string) map[string]string {
	return map[string]string{"app.kubernetes.io/name": "cask", "app.kubernetes.io/component": name}
}
