package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/cask-storage/cask/deploy/internal/chart"
	"github.com/cask-storage/cask/deploy/manifests"
)

// installOrder lists the templates of cask-operator.yaml. The guards come last, so that they
// still apply while `kubectl delete -f` deletes the objects before them.
var installOrder = []string{"namespace", "crds", "rbac", "admission", "openshift", "priorities", "operator", "csi-driver", "csi-controller", "csi-node", "attach", "guards"}

// updateRepository writes the chart's copies and defaults, and then the manifests.
func updateRepository(helm chart.Helm, o *options) error {
	chartDir, deploy := filepath.Join(o.root, "charts/cask"), filepath.Join(o.root, "deploy")
	if err := updateChart(chartDir, deploy, o.defaults); err != nil {
		return err
	}
	// deploy/templates is not part of the chart, so Helm renders a copy that has both.
	merged, err := os.MkdirTemp("", "cask-chart")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(merged) }()
	if err := os.CopyFS(merged, os.DirFS(chartDir)); err != nil {
		return err
	}
	if err := os.CopyFS(filepath.Join(merged, "templates"), os.DirFS(filepath.Join(deploy, "templates"))); err != nil {
		return err
	}
	files, err := renderManifests(helm, merged, o)
	if err != nil {
		return err
	}
	return writeFiles(deploy, files)
}

func updateChart(chartDir, deploy string, defaults map[string]any) error {
	files, err := chart.ReadCopies(deploy, slices.Concat(chart.Generated, chart.Monitoring))
	if err != nil {
		return err
	}
	values, err := os.ReadFile(filepath.Join(chartDir, "values.yaml"))
	if err != nil {
		return err
	}
	if files["values.yaml"], err = chart.SetDefaults(values, defaults); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(chartDir, "files")); err != nil { // drops copies of deleted files
		return err
	}
	return writeFiles(chartDir, files)
}

// renderManifests returns the manifests by their file names.
func renderManifests(helm chart.Helm, chartDir string, o *options) (map[string][]byte, error) {
	values, err := yaml.Marshal(o.overrides)
	if err != nil {
		return nil, err
	}
	render := func(flags ...string) (map[string][]client.Object, error) {
		out, err := helm.Template(chartDir, values, append(flags, "--namespace", o.params.Namespace)...)
		if err != nil {
			return nil, err
		}
		return groupByTemplate(string(out))
	}
	required, err := render()
	if err != nil {
		return nil, err
	}
	// A second run, because the snapshot controller also changes the CSI controller.
	optional, err := render("--set", "networkPolicy.enabled=true,snapshotController.enabled=true")
	if err != nil {
		return nil, err
	}
	var ordered []client.Object
	for _, name := range installOrder {
		ordered = append(ordered, required[name]...)
		delete(required, name)
	}
	if len(required) > 0 {
		return nil, fmt.Errorf("the templates %v have no place in the manifest: add them to installOrder in deploy/generate", slices.Sorted(maps.Keys(required)))
	}
	files := map[string][]byte{}
	for name, objects := range map[string][]client.Object{
		"cask-operator.yaml":            ordered,
		"cask-network-policies.yaml":    optional["network-policies"],
		"cask-snapshot-controller.yaml": optional["snapshot-controller"],
	} {
		if files[name], err = manifests.YAML(objects...); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// sourceLine is the comment that Helm prints before each object.
var sourceLine = regexp.MustCompile(`(?m)^# Source: .*/([^/]+)\.yaml$`)

// groupByTemplate parses the output of `helm template`. It drops the annotation that only Helm reads.
func groupByTemplate(out string) (map[string][]client.Object, error) {
	groups := map[string][]client.Object{}
	for doc := range strings.SplitSeq(out, "\n---\n") {
		source := sourceLine.FindStringSubmatch(doc)
		if source == nil {
			return nil, fmt.Errorf("an object in Helm's output names no .yaml template: %.100q", doc)
		}
		objects, err := manifests.Parse([]byte(doc))
		if err != nil {
			return nil, fmt.Errorf("template %s: %w", source[1], err)
		}
		for _, o := range objects {
			annotations := o.GetAnnotations()
			delete(annotations, "helm.sh/resource-policy")
			if len(annotations) == 0 {
				annotations = nil // or an empty map is written
			}
			o.SetAnnotations(annotations)
		}
		groups[source[1]] = append(groups[source[1]], objects...)
	}
	return groups, nil
}

func writeFiles(dir string, files map[string][]byte) error {
	for name, text := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(name, text, 0o644); err != nil {
			return err
		}
	}
	return nil
}
