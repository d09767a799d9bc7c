package deploy_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/cask-storage/cask/api/v1alpha1"
)

const optionalManifests = "{snapshotController: {enabled: true}, networkPolicy: {enabled: true}}"

// TestChartInstallsTheSame objects as the manifests, except for the namespace, its guards and
// the annotation that keeps the CRDs.
func TestChartInstallsTheSame(t *testing.T) {
	want := readObjects(t, "deploy/cask-operator.yaml")
	for _, name := range []string{"Namespace//cask-system",
		"ValidatingAdmissionPolicy//cask-keeps-volumes", "ValidatingAdmissionPolicyBinding//cask-keeps-volumes",
		"ValidatingAdmissionPolicy//cask-keeps-storagepools", "ValidatingAdmissionPolicyBinding//cask-keeps-storagepools",
	} {
		if want[name] == nil {
			t.Errorf("the manifest has no %s", name)
		}
		delete(want, name)
	}
	for _, values := range []string{"", optionalManifests} {
		got := render(t, release{chart: chartDir, values: values})
		if values == optionalManifests {
			maps.Copy(want, readObjects(t, "deploy/cask-network-policies.yaml"))
			maps.Copy(want, readObjects(t, "deploy/cask-snapshot-controller.yaml"))
			want[csiController] = got[csiController] // it now serves groups: see TestSnapshotValues
		}
		for name, o := range got {
			if strings.HasPrefix(name, "CustomResourceDefinition/") || strings.HasSuffix(name, "/cask-confine-standbys") {
				annotations := o.GetAnnotations()
				if annotations["helm.sh/resource-policy"] != "keep" {
					t.Errorf("helm uninstall would delete %s, and all its objects", name)
				}
				delete(annotations, "helm.sh/resource-policy")
				if len(annotations) == 0 {
					annotations = nil
				}
				o.SetAnnotations(annotations)
			}
		}
		checkSameObjects(t, got, want)
	}
}

// TestNamesOfTheCode: the templates repeat names that the programs rely on.
func TestNamesOfTheCode(t *testing.T) {
	got := render(t, release{})
	checkLines(t, "the CSIDriver", got["CSIDriver//"+v1alpha1.DriverName], nil)
	checkLines(t, attach, got[attach], []string{"--run-dir=/var/lib/kubelet/plugins/" + v1alpha1.DriverName + "/attach"})
	checkLines(t, "the node's Role", got["Role/cask-system/cask-csi-node"], []string{v1alpha1.NodeKeySecret})
}

// TestAnyNamespace: nothing refers to cask-system when the release is elsewhere. The name is
// one that YAML would read as a number.
func TestAnyNamespace(t *testing.T) {
	for name, o := range render(t, release{namespace: "1234", values: everything}) {
		isText := strings.HasPrefix(name, "CustomResourceDefinition/") || strings.HasPrefix(name, "PrometheusRule/")
		if !isText && strings.Contains(toYAML(t, o), "cask-system") {
			t.Errorf("%s refers to cask-system", name)
		}
	}
}

// ofSecrets are the rights to Secrets, all of them in Cask's own namespace: the operator
// creates the keys of volumes, and pods that have them mounted; the CSI controller, which can
// have any volume mounted anywhere, gives them to the node of an attachment; that opens
// them with the one Secret that it may get.
var ofSecrets = map[string]string{
	"cask-operator":       "apiGroups:\n- \"\"\nresources:\n- secrets\nverbs:\n- create\n- get\n- update\n",
	"cask-csi-controller": "apiGroups:\n- \"\"\nresources:\n- secrets\nverbs:\n- get\n- create\n",
	"cask-csi-node":       "apiGroups:\n- \"\"\nresourceNames:\n- cask-node-key\nresources:\n- secrets\nverbs:\n- get\n",
}

// TestPrivileges names every pod with rights on its node; a new one needs a
// reason.
func TestPrivileges(t *testing.T) {
	objects := render(t, release{values: everything})
	var privileged, star []string
	for _, o := range objects {
		u := o.(*unstructured.Unstructured).Object
		containers, _, _ := unstructured.NestedSlice(u, "spec", "template", "spec", "containers")
		for _, c := range containers {
			if is, _, _ := unstructured.NestedBool(c.(map[string]any), "securityContext", "privileged"); is {
				privileged = append(privileged, o.GetName())
			}
		}
		rules, _, _ := unstructured.NestedSlice(u, "rules")
		for _, r := range rules {
			text := toYAML(t, r)
			if u["kind"] == "Role" && text == ofSecrets[o.GetName()] {
				continue
			}
			if strings.Contains(text, "'*'") || strings.Contains(text, "- secrets") || strings.Contains(text, "pods/exec") {
				star = append(star, o.GetName())
			}
		}
	}
	slices.Sort(privileged)
	if want := []string{"cask-attach", "cask-csi-node"}; !slices.Equal(privileged, want) {
		t.Errorf("privileged are %v, want %v", privileged, want)
	}
	if len(star) > 0 {
		t.Errorf("%v may do anything, read secrets or enter pods", star)
	}
}
