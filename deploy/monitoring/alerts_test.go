package monitoring_test

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/cask-storage/cask/deploy/monitoring"
	"github.com/cask-storage/cask/deploy/monitoring/monitoringtest"
)

// rule is one of alerts.yaml.
type rule struct {
	Alert, Record, Expr string
	Labels, Annotations map[string]string
}

func rules(t *testing.T) (all []rule) {
	t.Helper()
	text, err := monitoring.Files.ReadFile("alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Groups []struct{ Rules []rule } }
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	return all
}

// records are the names of the metrics that the rules write.
func records(t *testing.T) (names []string) {
	t.Helper()
	for _, r := range rules(t) {
		if r.Record != "" {
			names = append(names, r.Record)
		}
	}
	return names
}

// promtool runs it in this folder.
func promtool(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), monitoringtest.Program(t, "promtool"), args...).CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// TestRules runs alerts_test.yaml.
func TestRules(t *testing.T) {
	promtool(t, "check", "rules", "alerts.yaml")
	promtool(t, "test", "rules", "alerts_test.yaml")
}

// TestAlerts: each alert can be routed, and says which object it is about.
func TestAlerts(t *testing.T) {
	for _, r := range rules(t) {
		checkMetrics(t, r.Alert+r.Record, r.Expr)
		if r.Alert == "" {
			continue
		}
		if !slices.Contains([]string{"info", "warning", "critical"}, r.Labels["severity"]) {
			t.Errorf("%s: severity %q", r.Alert, r.Labels["severity"])
		}
		summary := r.Annotations["summary"]
		if strings.Contains(r.Expr, "cask:volume_claim:info") != strings.Contains(summary, "$labels.claim ") {
			t.Errorf("%s: an alert of a volume names its claim: %s", r.Alert, summary)
		}
	}
}

// TestAlertsAreTested: each alert has a case in which it fires and one in which it does
// not.
func TestAlertsAreTested(t *testing.T) {
	text := read(t, "alerts_test.yaml")
	for _, r := range rules(t) {
		if r.Alert == "" {
			continue
		}
		if !regexp.MustCompile(`alertname: ` + r.Alert + `\n +exp_alerts:\n`).MatchString(text) {
			t.Errorf("alerts_test.yaml has no case in which %s fires", r.Alert)
		}
		if !strings.Contains(text, "alertname: "+r.Alert+", exp_alerts: []}") {
			t.Errorf("alerts_test.yaml has no case in which %s does not fire", r.Alert)
		}
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
