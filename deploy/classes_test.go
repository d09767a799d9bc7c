package deploy_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

const (
	defaultClass = "StorageClass//cask"
	twoClasses   = `storageClasses: [
{name: cask, default: true, mountOptions: [noatime]},
{name: slow, reclaimPolicy: Retain, volumeBindingMode: Immediate, allowVolumeExpansion: false, parameters: {replicas: "1"}, allowedTopologies: [{matchLabelExpressions: [{key: zone, values: [a]}]}]}]`
)

// testFirstClass: the first installation creates the class of the example, with a recycle bin, and
// with the Secrets of volumes in its own namespace. Nothing else creates it.
func (c cluster) testFirstClass(t *testing.T) {
	got := render(t, release{kubeconfig: c.kubeconfig})[defaultClass]
	want := readObjects(t, "deploy/examples/storageclass.yaml")[defaultClass]
	want.SetAnnotations(map[string]string{"helm.sh/resource-policy": "keep"})
	parameters := want.(*unstructured.Unstructured).Object["parameters"].(map[string]any)
	if parameters["keepDeleted"] != nil {
		t.Error("the example has keepDeleted, so it cannot be applied over the class of an earlier release")
	}
	parameters["keepDeleted"] = "24h"
	if toYAML(t, got) != toYAML(t, want) {
		t.Errorf("the class is\n%s\nwant\n%s", toYAML(t, got), toYAML(t, want))
	}
	checkLines(t, defaultClass, render(t, release{namespace: "default", kubeconfig: c.kubeconfig, values: "commonLabels: {team: storage}"})[defaultClass], []string{
		"csi.storage.k8s.io/node-stage-secret-namespace: default", "csi.storage.k8s.io/node-publish-secret-namespace: default", "team: storage",
	})
	for name, r := range map[string]release{"an upgrade": {upgrade: true, kubeconfig: c.kubeconfig}, "no cluster": {}} {
		if render(t, r)[defaultClass] != nil {
			t.Errorf("%s: the class is created", name)
		}
	}
}

// testExistingClass: an upgrade contains the release's class as it is in the cluster, so that
// `helm rollback` works. No release contains the class of another one.
func (c cluster) testExistingClass(t *testing.T) {
	class := &storagev1.StorageClass{
		ObjectMeta:  metav1.ObjectMeta{Name: "cask", Annotations: map[string]string{"meta.helm.sh/release-name": "cask", "meta.helm.sh/release-namespace": "cask-system"}},
		Provisioner: "csi.cask.storage", Parameters: map[string]string{"replicas": "2"},
		ReclaimPolicy: new(corev1.PersistentVolumeReclaimRetain), VolumeBindingMode: new(storagev1.VolumeBindingImmediate),
	}
	if err := c.Create(t.Context(), class); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := c.Delete(t.Context(), class); err != nil {
			t.Error(err)
		}
	}()
	kept := []string{`replicas: "2"`, "reclaimPolicy: Retain", "volumeBindingMode: Immediate", "helm.sh/resource-policy: keep", "!uid: " + string(class.UID)}
	checkLines(t, "the class", render(t, release{upgrade: true, kubeconfig: c.kubeconfig})[defaultClass], kept)
	checkLines(t, "the class in storageClasses", render(t, release{kubeconfig: c.kubeconfig, values: twoClasses})[defaultClass], append(kept, "noatime"))
	for _, upgrade := range []bool{false, true} {
		if o := render(t, release{namespace: "other", upgrade: upgrade, kubeconfig: c.kubeconfig})[defaultClass]; o != nil {
			t.Errorf("upgrade %v: the class of another release is in this one: %v", upgrade, o)
		}
	}
	for values, want := range map[string]string{
		`[{name: cask, parameters: {replicas: "3"}}]`: "StorageClass cask exists, and Kubernetes cannot change its parameters",
		`[{name: cask, reclaimPolicy: Delete}]`:       "cannot change its reclaimPolicy. Use a new name, or run `kubectl delete storageclass cask` first",
	} {
		checkRefused(t, release{kubeconfig: c.kubeconfig, values: "storageClasses: " + values}, want)
	}
}

// TestStorageClasses: the list in the values becomes classes, of which at most one is the default.
func TestStorageClasses(t *testing.T) {
	got := render(t, release{values: twoClasses})
	checkLines(t, "cask", got[defaultClass], []string{`storageclass.kubernetes.io/is-default-class: "true"`, "provisioner: csi.cask.storage", "helm.sh/resource-policy: keep",
		"noatime", "reclaimPolicy: Delete", "volumeBindingMode: WaitForFirstConsumer", "allowVolumeExpansion: true", "!parameters:"})
	checkLines(t, "slow", got["StorageClass//slow"], []string{`replicas: "1"`, "reclaimPolicy: Retain", "volumeBindingMode: Immediate", "allowVolumeExpansion: false", "key: zone",
		`!storageclass.kubernetes.io/is-default-class: "true"`})
	checkRefused(t, release{values: "storageClasses: [{name: a, default: true}, {name: b, default: true}]"}, "a, b are all the default class")
}

// TestCRDs: values can leave out the CRDs, or the annotation that keeps them.
func TestCRDs(t *testing.T) {
	const crd = "CustomResourceDefinition//snapshots.cask.storage"
	if o := render(t, release{values: "crds: {enabled: false}"})[crd]; o != nil {
		t.Error("the chart has CRDs although crds.enabled is false")
	}
	checkLines(t, crd, render(t, release{values: "crds: {keep: false}"})[crd], []string{"!helm.sh/resource-policy: keep"})
}
