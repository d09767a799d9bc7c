package main

import (
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cask-storage/cask/deploy/internal/chart"
)

const root = "../.."

// copyRepository returns a copy of the directories that generate reads and writes.
func copyRepository(t *testing.T) string {
	t.Helper()
	helm, err := chart.FindHelm(root)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("HELM", string(helm))
	dir := t.TempDir()
	for _, name := range []string{"charts", "deploy"} {
		if err := os.CopyFS(filepath.Join(dir, name), os.DirFS(filepath.Join(root, name))); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func readTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files, tree := map[string]string{}, os.DirFS(dir)
	for _, top := range []string{"charts", "deploy"} {
		err := fs.WalkDir(tree, top, func(name string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			text, err := fs.ReadFile(tree, name)
			files[name] = string(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}

func generate(t *testing.T, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	if err := run(parseFlags(args), &out); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// TestUpToDate: generate changes nothing in the repository.
func TestUpToDate(t *testing.T) {
	dir := copyRepository(t)
	generate(t, "-root", dir)
	got := readTree(t, dir)
	for name, text := range readTree(t, root) {
		if fresh, ok := got[name]; !ok || fresh != text {
			t.Errorf("%s is out of date: run `make generate`", name)
		}
		delete(got, name)
	}
	for name := range got {
		t.Errorf("%s is missing: run `make generate`", name)
	}
}

// TestFlagsOfARelease: flags reach the manifests and the chart's defaults, as hack/release.sh
// expects. With -o they give the same objects without Helm.
func TestFlagsOfARelease(t *testing.T) {
	dir := copyRepository(t)
	flags := strings.Fields("-root " + dir + ` -namespace elsewhere -image-prefix mirror/c- -image-tag 1.0 -provisioner-image mirror/prov:1
		-attacher-image mirror/att:1 -resizer-image mirror/res:1 -snapshotter-image mirror/snap:1 -snapshot-controller-image mirror/ctl:1
		-image-pull-policy Always -image-pull-secret a -image-pull-secret b -node-failure-grace 3s -kubelet-dir /var/lib/k0s/kubelet`)
	generate(t, flags...)
	files := readTree(t, dir)
	for name, want := range map[string]string{
		"charts/cask/values.yaml":              "\nimagePrefix: mirror/c-\nimageTag: \"\"\n",
		"deploy/cask-operator.yaml":            "image: mirror/c-csi:1.0",
		"deploy/cask-network-policies.yaml":    "namespace: elsewhere",
		"deploy/cask-snapshot-controller.yaml": "image: mirror/ctl:1",
	} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s lacks %q", name, want)
		}
		for _, old := range []string{"namespace: cask-system", "localhost/", ": /var/lib/kubelet"} {
			if strings.Contains(files[name], old) {
				t.Errorf("%s still has %q", name, old)
			}
		}
	}

	t.Setenv("HELM", "/no/helm")
	objects := func(manifest string) map[string]bool {
		set := map[string]bool{}
		for doc := range strings.SplitSeq(manifest, "\n---\n") {
			set[strings.TrimSpace(doc)] = true
		}
		return set
	}
	got, want := objects(generate(t, append(flags, "-o", "-")...)), objects(files["deploy/cask-operator.yaml"])
	if len(got) != len(want) {
		t.Errorf("-o writes %d objects, Helm %d", len(got), len(want))
	}
	for doc := range want {
		if !got[doc] {
			t.Errorf("-o lacks this object of Helm:\n%s", doc)
		}
	}
	if images := generate(t, append(flags, "-images")...); strings.Count(images, "mirror/") != 13 {
		t.Errorf("-images prints\n%s", images)
	}
}

// TestErrors: a broken or unknown template, or a missing Helm, fails with its name.
func TestErrors(t *testing.T) {
	dir := copyRepository(t)
	check := func(want string) {
		t.Helper()
		if err := run(parseFlags([]string{"-root", dir}), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want an error with %q", err, want)
		}
	}
	for template, want := range map[string]string{
		"{{ if .Values.imageTag }}":                             "templates/new.yaml",
		"{apiVersion: v1, kind: Secret, metadata: {name: new}}": "[new] have no place in the manifest",
	} {
		if err := writeFiles(dir, map[string][]byte{"charts/cask/templates/new.yaml": []byte(template)}); err != nil {
			t.Fatal(err)
		}
		check(want)
	}
	t.Setenv("HELM", "/no/helm")
	check("/no/helm")
}
