package manifests

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

const alerts = `groups:
- name: cask
  rules:
  - record: cask:volumes
    expr: count(cask_volume_serving)
  - alert: CaskVolumeDown
    expr: cask_volume_serving == 0
    for: 2m
    annotations: {summary: 'Volume {{ $labels.volume }} has no I/O: {{ $value | humanize }}.'}
- name: slow
  rules:
  - alert: CaskVolumeSlow
    expr: vector(1)
`

const dashboard = `{"title": "Volumes <1>", "legendFormat": "{{volume}}"}`

func monitored(t *testing.T, values string) release {
	t.Helper()
	return release{Name: "cask", Namespace: "storage", values: with(t, "monitoring: "+values), files: files{
		"files/alerts.yaml": []byte(alerts), "files/dashboards/cask-fleet.json": []byte(dashboard), "files/other.json": nil,
	}}
}

// TestNoMonitoring: a cluster without the Prometheus Operator has no such kinds.
func TestNoMonitoring(t *testing.T) {
	for name, o := range byName(render(t, monitored(t, "{}"))) {
		if kind := o.GetObjectKind().GroupVersionKind(); kind.Group == "monitoring.coreos.com" || kind.Kind == "ConfigMap" && o.GetName() != "cask-snapshotter" {
			t.Errorf("%s is made", name)
		}
	}
}

// TestPodMonitors find the pods where they are, by a port that has metrics.
func TestPodMonitors(t *testing.T) {
	got := byName(render(t, monitored(t, `{podMonitor: {enabled: true, namespace: prom, labels: {release: prom}, annotations: {a: b}, interval: 30s,
relabelings: [{targetLabel: cluster, replacement: x}], metricRelabelings: [{action: drop, regex: z}]}}`)))
	common := []string{"release: prom", "a: b", "interval: 30s", "targetLabel: cluster", "regex: z", "storage", "jobLabel: app.kubernetes.io/name"}
	checkLines(t, "volumes", got["PodMonitor/prom/cask-volumes"], append(common, "port: health", "key: cask.storage/role"))
	checkLines(t, "operator", got["PodMonitor/prom/cask-operator"], append(common, "port: metrics", "app.kubernetes.io/component: cask-operator"))
	checkLines(t, "without an interval", byName(render(t, monitored(t, `{podMonitor: {enabled: true}}`)))["PodMonitor/storage/cask-volumes"], []string{"!interval: \"\""})
}

// TestRules: they arrive as they are written, without those that are disabled.
func TestRules(t *testing.T) {
	groups := func(values, name string) any {
		o := byName(render(t, monitored(t, values)))[name]
		if o == nil {
			t.Fatalf("%s: there is no %s", values, name)
		}
		list, _, _ := unstructured.NestedSlice(o.(*unstructured.Unstructured).Object, "spec", "groups")
		text, err := yaml.Marshal(map[string]any{"groups": list})
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	all, err := yaml.Marshal(valuesOf(t, alerts))
	if err != nil {
		t.Fatal(err)
	}
	if got := groups("{rules: {enabled: true}}", "PrometheusRule/storage/cask"); got != string(all) {
		t.Errorf("rules\n%s\nwant\n%s", got, all)
	}
	rest := groups("{rules: {enabled: true, namespace: prom, disabled: [CaskVolumeSlow, CaskVolumeDown]}}", "PrometheusRule/prom/cask").(string)
	if strings.Contains(rest, "alert:") || !strings.Contains(rest, "record: cask:volumes") || strings.Contains(rest, "slow") {
		t.Errorf("left are\n%s", rest)
	}
	_, err = execute(t, monitored(t, "{rules: {enabled: true, disabled: [CaskVolumeDwon]}}"))
	if err == nil || !strings.Contains(err.Error(), "monitoring.rules.disabled: there is no rule CaskVolumeDwon. The rules are cask:volumes, CaskVolumeDown, CaskVolumeSlow") {
		t.Errorf("a wrong name: %v", err)
	}
}

// TestDashboards: Grafana gets the file as it is.
func TestDashboards(t *testing.T) {
	o := byName(render(t, monitored(t, `{dashboards: {enabled: true, namespace: grafana, labels: {x: z}, annotations: {grafana_folder: Cask}}}`)))["ConfigMap/grafana/cask-fleet-dashboard"]
	checkLines(t, "the dashboard", o, []string{`grafana_dashboard: "1"`, "x: z", "grafana_folder: Cask"})
	if o != nil {
		if text, _, _ := unstructured.NestedString(o.(*unstructured.Unstructured).Object, "data", "cask-fleet.json"); text != dashboard {
			t.Errorf("Grafana gets %s", text)
		}
	}
}

// TestChartCopies takes the rules and the dashboards, not their tests.
func TestChartCopies(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "monitoring/dashboards"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"alerts.yaml", "alerts_test.yaml", "dashboards/a.json", "dashboards/README.md"} {
		if err := os.WriteFile(filepath.Join(dir, "monitoring", name), []byte(name), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := chartCopies(dir)
	if err != nil || len(got) != 2 || string(got["files/alerts.yaml"]) != "alerts.yaml" || string(got["files/dashboards/a.json"]) != "dashboards/a.json" {
		t.Errorf("%v, %v", got, err)
	}
}
