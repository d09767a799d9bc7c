package deploy_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/cask-storage/cask/deploy/internal/chart"
	"github.com/cask-storage/cask/deploy/manifests"
)

const (
	root     = ".."
	chartDir = root + "/charts/cask"
	// everything turns on all optional objects.
	everything = `{snapshotController: {enabled: true}, networkPolicy: {enabled: true}, changedBlocks: {image: "r.example/metadata:v1"},
storageClasses: [{name: fast}], monitoring: {podMonitor: {enabled: true}, rules: {enabled: true}, dashboards: {enabled: true}}}`
)

// smallChart is a copy of the chart with one of Cask's CRDs and one of the snapshot controller.
// The others would take half of the tests' CPU time. TestChartInstallsTheSame renders them all.
var smallChart string

func TestMain(m *testing.M) {
	var err error
	if smallChart, err = os.MkdirTemp("", "cask-chart"); err == nil {
		defer func() { _ = os.RemoveAll(smallChart) }()
		err = writeSmallChart()
	}
	if err != nil {
		panic(err)
	}
	m.Run()
}

func writeSmallChart() error {
	if err := os.CopyFS(smallChart, os.DirFS(chartDir)); err != nil {
		return err
	}
	crds, err := filepath.Glob(filepath.Join(smallChart, "files/*crds/*"))
	for _, name := range crds {
		if !strings.HasSuffix(name, "_snapshots.yaml") && !strings.HasSuffix(name, "_volumesnapshotclasses.yaml") {
			err = errors.Join(err, os.Remove(name))
		}
	}
	return err
}

var findHelm = sync.OnceValues(func() (chart.Helm, error) { return chart.FindHelm(root) })

func helm(t *testing.T) chart.Helm {
	t.Helper()
	h, err := findHelm()
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// release has the arguments of one `helm template`.
type release struct {
	values     string
	namespace  string // empty: cask-system
	upgrade    bool
	kubeconfig string // of the cluster that lookup sees; empty: none
	chart      string // empty: smallChart
	apis       string // that the cluster has besides those of Kubernetes, with commas
}

// outputs remembers what Helm printed without a cluster, because several tests render the same release.
var outputs = map[release][]byte{}

func runTemplate(t *testing.T, r release) ([]byte, error) {
	t.Helper()
	if out, ok := outputs[r]; ok {
		return out, nil
	}
	dir, flags := smallChart, []string{"--namespace", "cask-system"}
	if r.chart != "" {
		dir = r.chart
	}
	if r.namespace != "" {
		flags[1] = r.namespace
	}
	if r.apis != "" {
		flags = append(flags, "--api-versions", r.apis)
	}
	if r.upgrade {
		flags = append(flags, "--is-upgrade")
	}
	if r.kubeconfig != "" {
		flags = append(flags, "--dry-run=server", "--kubeconfig", r.kubeconfig)
	}
	out, err := helm(t).Template(dir, []byte(r.values), flags...)
	if err == nil && r.kubeconfig == "" {
		outputs[r] = out
	}
	return out, err
}

// render returns the objects of a release by KIND/NAMESPACE/NAME. It fails for what Helm lets
// pass: a repeated key or object, and a field that Kubernetes does not know.
func render(t *testing.T, r release) map[string]client.Object {
	t.Helper()
	out, err := runTemplate(t, r)
	if err != nil {
		t.Fatal(err)
	}
	var objects []client.Object
	for doc := range bytes.SplitSeq(out, []byte("\n---\n")) {
		o, err := decodeStrictly(doc)
		if err != nil {
			t.Fatalf("%v in\n%s", err, doc)
		}
		objects = append(objects, o)
	}
	all := byName(objects)
	if len(all) != len(objects) {
		t.Fatalf("%d objects have only %d names", len(objects), len(all))
	}
	return all
}

func decodeStrictly(doc []byte) (client.Object, error) {
	text, err := yaml.YAMLToJSONStrict(doc)
	if err != nil {
		return nil, err
	}
	o := &unstructured.Unstructured{}
	if err := o.UnmarshalJSON(text); err != nil {
		return nil, err
	}
	kind := o.GroupVersionKind()
	if slices.Contains([]string{"apiextensions.k8s.io", "monitoring.coreos.com", "cilium.io", "cdi.kubevirt.io"}, kind.Group) {
		return o, nil
	}
	typed, err := scheme.Scheme.New(kind)
	if err != nil {
		return nil, err
	}
	return o, runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(o.Object, typed, true)
}

// checkRefused checks that Helm fails, and that its message contains want.
func checkRefused(t *testing.T, r release, want string) {
	t.Helper()
	if _, err := runTemplate(t, r); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s: %v, want an error with %q", r.values, err, want)
	}
}

// copyChart returns a copy of smallChart in which the given files are added or replaced.
func copyChart(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(smallChart)); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// readObjects returns the objects of a manifest in the repository, in the form of render.
func readObjects(t *testing.T, name string) map[string]client.Object {
	t.Helper()
	objects, err := manifests.Parse(readFile(t, name))
	if err != nil {
		t.Fatal(err)
	}
	return byName(objects)
}

func byName(objects []client.Object) map[string]client.Object {
	m := map[string]client.Object{}
	for _, o := range objects {
		m[fmt.Sprintf("%s/%s/%s", o.GetObjectKind().GroupVersionKind().Kind, o.GetNamespace(), o.GetName())] = o
	}
	return m
}

func parseYAML(t *testing.T, text string) map[string]any {
	t.Helper()
	var v map[string]any
	if err := yaml.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func toYAML(t *testing.T, v any) string {
	t.Helper()
	text, err := yaml.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// field returns a field of an object, or nil.
func field(t *testing.T, o client.Object, path ...string) any {
	t.Helper()
	u, ok := o.(*unstructured.Unstructured)
	if !ok {
		t.Fatalf("the object with the field %v is missing", path)
	}
	v, _, err := unstructured.NestedFieldNoCopy(u.Object, path...)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func checkSameObjects(t *testing.T, got, want map[string]client.Object) {
	t.Helper()
	if g, w := slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)); !slices.Equal(g, w) {
		t.Fatalf("the objects are\n%v\nwant\n%v", g, w)
	}
	for name := range want {
		if g, w := toYAML(t, got[name]), toYAML(t, want[name]); g != w {
			t.Errorf("%s is\n%s\nwant\n%s", name, g, w)
		}
	}
}

// checkLines checks the lines of an object's YAML. A line that begins with ! must not be there.
func checkLines(t *testing.T, name string, o client.Object, want []string) {
	t.Helper()
	if o == nil {
		t.Errorf("there is no %s", name)
		return
	}
	text := toYAML(t, o)
	var lines []string
	for line := range strings.Lines(text) {
		lines = append(lines, strings.TrimPrefix(strings.TrimSpace(line), "- "))
	}
	for _, line := range want {
		refused, not := strings.CutPrefix(line, "!")
		if slices.Contains(lines, refused) == not {
			t.Errorf("%s: want %q in\n%s", name, line, text)
		}
	}
}

// TestLint runs Helm's own checks, with the default values and with every optional object.
func TestLint(t *testing.T) {
	for _, values := range []string{"", everything} {
		if _, err := helm(t).Run([]byte(values), "lint", "--strict", chartDir, "--kube-version", chart.KubeVersion, "--values", "-"); err != nil {
			t.Error(err)
		}
	}
}
