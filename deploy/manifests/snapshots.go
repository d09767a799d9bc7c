package manifests

import (
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	saSnapshots   = "snapshot-controller"
	snapshotGroup = "snapshot.storage.k8s.io"
	groupsGroup   = "groupsnapshot.storage.k8s.io"
	groupsGate    = "--feature-gates=CSIVolumeGroupSnapshot="
)

// snapshotRate replaces the default of 5 calls a second. With that, each group of two takes six seconds.
var snapshotRate = []string{arg("kube-api-qps", 50), arg("kube-api-burst", 100)}

// SnapshotController is Kubernetes' controller of VolumeSnapshots, with its kinds. A cluster
// needs one, whatever drivers it has. Many distributions contain it, so it is a manifest of
// its own, and in the chart behind snapshotController.enabled.
func (p Params) SnapshotController(g Generated) []client.Object {
	pod := p.control(corev1.PodSpec{
		ServiceAccountName: saSnapshots,
		EnableServiceLinks: ptr.To(false),
		SecurityContext:    nonRoot(),
		Containers: []corev1.Container{{
			Name: "snapshot-controller", Image: p.SnapshotControllerImage, Resources: p.resources("csiSidecars"), SecurityContext: confined(),
			Args: append([]string{groupsGate + "true"}, snapshotRate...),
		}},
	})
	role := clusterRole(saSnapshots, snapshotControllerRules())
	return append(slices.Clone(g.SnapshotCRDs),
		&corev1.ServiceAccount{TypeMeta: typeMeta("v1", "ServiceAccount"), ObjectMeta: p.meta(saSnapshots)},
		role, p.binding(role), p.deployment("snapshot-controller", pod))
}

// snapshotControllerRules are those that external-snapshotter documents.
func snapshotControllerRules() []rbacv1.PolicyRule {
	return []rbacv1.PolicyRule{
		rule("", words("persistentvolumes"), words("get", "list", "watch")),
		rule("", words("persistentvolumeclaims"), words("get", "list", "watch", "update")),
		rule("", words("events"), words("list", "watch", "create", "update", "patch")),
		rule(snapshotGroup, words("volumesnapshotclasses"), words("get", "list", "watch")),
		rule(snapshotGroup, words("volumesnapshotcontents", "volumesnapshots"), words("create", "get", "list", "watch", "update", "patch", "delete")),
		rule(snapshotGroup, words("volumesnapshotcontents/status", "volumesnapshots/status"), words("update", "patch")),
		rule(groupsGroup, words("volumegroupsnapshotclasses"), words("get", "list", "watch")),
		rule(groupsGroup, words("volumegroupsnapshotcontents"), words("create", "delete")),
		rule(groupsGroup, words("volumegroupsnapshotcontents", "volumegroupsnapshots"), words("get", "list", "watch", "update", "patch")),
		rule(groupsGroup, words("volumegroupsnapshotcontents/status", "volumegroupsnapshots/status"), words("update", "patch")),
	}
}

// snapshotterRules are for csi-snapshotter, which calls the driver.
func snapshotterRules() []rbacv1.PolicyRule {
	return []rbacv1.PolicyRule{
		rule(snapshotGroup, words("volumesnapshotclasses", "volumesnapshots"), words("get", "list", "watch")),
		rule(snapshotGroup, words("volumesnapshotcontents"), words("get", "list", "watch", "update", "patch")),
		rule(snapshotGroup, words("volumesnapshotcontents/status"), words("update", "patch")),
		rule(groupsGroup, words("volumegroupsnapshotclasses", "volumegroupsnapshotcontents"), words("get", "list", "watch")),
		rule(groupsGroup, words("volumegroupsnapshotcontents", "volumegroupsnapshotcontents/status"), words("update", "patch")),
	}
}

// snapshotterDefaults turns groups off: in a cluster without their kinds, csi-snapshotter would
// wait for them and take no snapshot at all. A variable of the container overrides it, and one
// that `kubectl set env` has added survives the next `kubectl apply`.
func (p Params) snapshotterDefaults() client.Object {
	return &corev1.ConfigMap{TypeMeta: typeMeta("v1", "ConfigMap"), ObjectMeta: p.meta("cask-snapshotter"), Data: map[string]string{"GROUP_SNAPSHOTS": "false"}}
}

// withGroups has csi-snapshotter follow that variable.
func (p Params) withGroups(c corev1.Container) corev1.Container {
	c.Args = slices.Concat(c.Args, snapshotRate, []string{groupsGate + "$(GROUP_SNAPSHOTS)"})
	c.EnvFrom = []corev1.EnvFromSource{{ConfigMapRef: &corev1.ConfigMapEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: p.snapshotterDefaults().GetName()}}}}
	return c
}

var snapshotBlocks = []block{
	{regexp.MustCompile(`\$\(GROUP_SNAPSHOTS\)`), `{{ if or (.Values.snapshotController).enabled (.Values.groupSnapshots).enabled }}true{{ else }}${0}{{ end }}`},
	{regexp.MustCompile(`( *)- name: '@(changedBlocks\w+)@'\n`), `${1}{{- include "cask.${2}" . }}
`},
}

const snapshotControllerValues = `
# The controller of VolumeSnapshots, with its CRDs. A cluster needs one, and many
# distributions contain it: enable it if ` + "`kubectl get crd volumesnapshots.snapshot.storage.k8s.io`" + `
# finds nothing.
snapshotController:
  enabled: false
# VolumeGroupSnapshots, for a cluster whose own snapshot controller serves them (API v1).
# snapshotController.enabled turns them on too.
groupSnapshots:
  enabled: false
# The sidecar that tells backup programs which blocks have changed. It runs when it has an
# image of external-snapshot-metadata, and a Secret of type kubernetes.io/tls for its Service.
changedBlocks:
  image: ""
  tlsSecret: cask-changed-blocks
`

// snapshotControllerTemplate is the chart's file of it.
func (p Params) snapshotControllerTemplate(g Generated) ([]byte, error) {
	keep(g.SnapshotCRDs)
	text, err := templateOf(p.SnapshotController(g))
	return slices.Concat([]byte("{{- if (.Values.snapshotController).enabled }}\n"), text, []byte("{{- end }}\n")), err
}
