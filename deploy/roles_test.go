package deploy_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/component-helpers/auth/rbac/validation"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/cask-storage/cask/deploy/manifests"
)

func decodeInto[T any](t *testing.T, from any) (into T) {
	t.Helper()
	must(t, yaml.Unmarshal([]byte(toYAML(t, from)), &into))
	return into
}

// TestOpenShiftRoles: each service account may use the one SecurityContextConstraints that its pods need.
func TestOpenShiftRoles(t *testing.T) {
	objects := render(t, release{values: everything})
	granted := map[string][]string{}
	for name, o := range objects {
		if !strings.HasPrefix(name, "RoleBinding/cask-system/") {
			continue
		}
		binding := decodeInto[rbacv1.RoleBinding](t, o)
		for _, rule := range decodeInto[rbacv1.Role](t, objects["Role/cask-system/"+binding.RoleRef.Name]).Rules {
			if slices.Equal(slices.Concat(rule.APIGroups, rule.Resources, rule.Verbs), []string{"security.openshift.io", "securitycontextconstraints", "use"}) {
				for _, s := range binding.Subjects {
					key := s.Kind + "/" + s.Namespace + "/" + s.Name
					granted[key] = append(granted[key], rule.ResourceNames...)
				}
			}
		}
	}
	for name, o := range objects {
		want := "nonroot-v2"
		if slices.Contains([]string{"cask-csi-node", "cask-attach", "cask-ioc", "cask-replica", "cask-share"}, o.GetName()) { // their pods have a hostPath or capabilities
			want = "privileged"
		}
		if strings.HasPrefix(name, "ServiceAccount/") && !slices.Equal(granted[name], []string{want}) {
			t.Errorf("%s may use %v, want %s", name, granted[name], want)
		}
	}
}

// TestSidecarRoles: the CSI controller has each right that the pinned sidecars ask for. Some go on
// silently without one.
func TestSidecarRoles(t *testing.T) {
	if testing.Short() {
		t.Skip("long test: it may have to download the modules of the sidecars")
	}
	have := decodeInto[rbacv1.ClusterRole](t, render(t, release{})["ClusterRole//cask-csi-controller"]).Rules
	// csi-resizer does not watch pods with --handle-volume-inuse-error=false.
	have = append(have, rbacv1.PolicyRule{APIGroups: []string{""}, Resources: []string{"pods"}, Verbs: []string{"get", "list", "watch"}})
	for module, file := range map[string]string{
		"external-provisioner/v6": "rbac.yaml", "external-attacher/v4": "rbac.yaml", "external-resizer/v2": "rbac.yaml",
		"external-snapshotter/v8": "csi-snapshotter/rbac-csi-snapshotter.yaml",
	} {
		text, err := os.ReadFile(filepath.Join(findSidecar(t, module), "deploy/kubernetes", file))
		must(t, err)
		objects, err := manifests.Parse(text)
		must(t, err)
		i := slices.IndexFunc(objects, func(o client.Object) bool { return o.GetObjectKind().GroupVersionKind().Kind == "ClusterRole" })
		if i < 0 {
			t.Fatalf("%s of %s has no ClusterRole", file, module)
		}
		if covered, missing := validation.Covers(have, decodeInto[rbacv1.ClusterRole](t, objects[i]).Rules); !covered {
			t.Errorf("%s also needs %v", module, missing)
		}
	}
}

// findSidecar returns the directory with the source of a sidecar, in the version that the lab builds.
func findSidecar(t *testing.T, module string) string {
	t.Helper()
	download := exec.Command("go", "mod", "download", "-json", "github.com/kubernetes-csi/"+module)
	download.Dir, download.Env = filepath.Join(root, "hack/lab/sidecars"), append(os.Environ(), "GOWORK=off")
	out, err := download.Output()
	if err != nil {
		t.Fatalf("download %s: %v: %s", module, err, out)
	}
	var found struct{ Dir string }
	must(t, json.Unmarshal(out, &found))
	return found.Dir
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
