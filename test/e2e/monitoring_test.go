//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/cask-storage/cask/deploy/monitoring/monitoringtest"
)

// empty are the panels that show nothing while all is well, and why.
var empty = map[string]string{
	"Alerts":                 "no alert fires",
	"Volumes with a problem": "no volume has one",
	"Problems":               "the volume has none",
	"Rebuilds":               "no replica is being rebuilt",

	"Backups of claims":       "the volume has none",
	"Policies with a problem": "there is no policy",
	"Duration of drills":      "there is no policy",
	"Lag of Replications":     "there is none",
	"Phases of Replications":  "there is none",
}

// TestMonitoring: a Prometheus that is set up as docs/metrics.md says has what each panel
// of the dashboards asks for, of a healthy volume with a little load; and it can evaluate
// each alert rule.
func TestMonitoring(t *testing.T) {
	long(t) // the kubelet measures volumes once a minute
	t.Parallel()
	program := monitoringtest.Program(t, "prometheus")
	ns, v := written(t)
	healthy(t, v)
	sh(t, ns, "app", "while sleep 0.2; do dd if=/dev/urandom of=/data/load bs=64k count=16 conv=fsync; done >/dev/null 2>&1 &")

	p8s := prometheus(t, program, apiProxy(t))
	eventually(t, time.Minute, func() error {
		return p8s.has(`min(count_over_time(up[5m])) >= 2 and on () count(cask_volume_info{volume="` + v + `"}) > 0`)
	})
	questions := panels(t, v)
	eventually(t, 3*time.Minute, func() error {
		var missing []error
		for name, expr := range questions {
			if err := p8s.has(expr); err != nil {
				missing = append(missing, fmt.Errorf("%s: %w", name, err))
				continue
			}
			delete(questions, name)
		}
		return errors.Join(missing...)
	})
	p8s.rules(t)
	if p8s.has(`ALERTS{alertstate="firing", volume="`+v+`"}`) == nil {
		t.Error("an alert fires for a healthy volume")
	}
}

// panels are the queries of all panels that show something of a healthy volume.
func panels(t *testing.T, volume string) map[string]string {
	t.Helper()
	queries := map[string]string{}
	for _, d := range monitoringtest.Dashboards(t) {
		for _, p := range d.Panels {
			for _, q := range p.Targets {
				if empty[p.Title] == "" {
					queries[d.Title+", "+p.Title+", "+q.RefID] = monitoringtest.Expression(q.Expr, volume)
				}
			}
		}
	}
	return queries
}

// server is the address of a program on loopback.
type server string

// start runs a program until the test ends, and waits until it answers at a path.
func start(t *testing.T, path string, command func(host, port string) []string) server {
	t.Helper()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := server(free.Addr().String())
	free.Close()
	host, port, _ := net.SplitHostPort(string(s))
	args := command(host, port)
	var out bytes.Buffer
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it was killed
		if t.Failed() {
			t.Logf("%s:\n%s", args[0], out.String())
		}
	})
	eventually(t, time.Minute, func() error {
		r, err := http.Get("http://" + string(s) + path)
		if err != nil {
			return err
		}
		defer r.Body.Close()
		if r.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", args[0], r.Status)
		}
		return nil
	})
	return s
}

// apiProxy makes the API server reachable without a password. Pods and kubelets are
// reached through it, wherever the cluster is.
func apiProxy(t *testing.T) server {
	t.Helper()
	return start(t, "/version", func(_, port string) []string { return []string{"kubectl", "proxy", "--port=" + port} })
}

func prometheus(t *testing.T, program string, api server) server {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "prometheus.yaml")
	if err := os.WriteFile(file, configuration(t, api), 0o600); err != nil {
		t.Fatal(err)
	}
	return start(t, "/-/ready", func(host, port string) []string {
		return []string{program, "--config.file=" + file, "--storage.tsdb.path=" + filepath.Join(dir, "data"), "--web.listen-address=" + host + ":" + port}
	})
}

// scrapeExample is the scrape configuration of docs/metrics.md.
var scrapeExample = regexp.MustCompile("(?s)```yaml\n(scrape_configs:.*?)```")

type object = map[string]any

// documented are the scrape jobs of docs/metrics.md.
func documented(t *testing.T) []object {
	t.Helper()
	page, err := os.ReadFile("../../docs/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	found := scrapeExample.FindSubmatch(page)
	if found == nil {
		t.Fatal("docs/metrics.md has no scrape_configs")
	}
	var config struct {
		Jobs []object `json:"scrape_configs"`
	}
	if err := yaml.Unmarshal(found[1], &config); err != nil {
		t.Fatal(err)
	}
	return config.Jobs
}

// configuration has the documented jobs and the kubelets, all through the proxy. The test
// finds the pods itself, as Debian's Prometheus cannot.
func configuration(t *testing.T, api server) []byte {
	t.Helper()
	jobs, pods := documented(t), ports(t)
	for _, job := range jobs {
		delete(job, "kubernetes_sd_configs")
		through(job, api, pods)
	}
	for name, path := range map[string]string{"kubelet": "metrics", "cadvisor": "metrics/cadvisor"} {
		var kubelets []any
		for _, n := range nodes(t) {
			kubelets = append(kubelets, target(n, "/api/v1/nodes/"+n+"/proxy/"+path, nil))
		}
		job := object{"job_name": name}
		through(job, api, kubelets)
		jobs = append(jobs, job)
	}
	rules, err := filepath.Abs("../../deploy/monitoring/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	text, err := yaml.Marshal(object{
		"global":         object{"scrape_interval": "5s", "scrape_timeout": "5s", "evaluation_interval": "5s"},
		"rule_files":     []string{rules},
		"scrape_configs": jobs,
	})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// ports are all of Cask's pods, with the labels that Prometheus gives them.
func ports(t *testing.T) (targets []any) {
	t.Helper()
	var pods corev1.PodList
	if err := json.Unmarshal([]byte(kubectl(t, "-n", "cask-system", "get", "pods", "-o", "json")), &pods); err != nil {
		t.Fatal(err)
	}
	for _, p := range pods.Items {
		for _, c := range p.Spec.Containers {
			for _, port := range c.Ports {
				number := strconv.Itoa(int(port.ContainerPort))
				path := fmt.Sprintf("/api/v1/namespaces/%s/pods/%s:%s/proxy/metrics", p.Namespace, p.Name, number)
				targets = append(targets, target(p.Name+":"+number, path, object{
					"__meta_kubernetes_pod_name": p.Name, "__meta_kubernetes_pod_container_port_number": number,
				}))
			}
		}
	}
	return targets
}

// target is one that is scraped at a path of the API server.
func target(instance, path string, labels object) object {
	all := object{"instance": instance, "__metrics_path__": path}
	maps.Copy(all, labels)
	return object{"targets": []string{instance}, "labels": all}
}

// through has a job scrape these targets by the proxy.
func through(job object, api server, targets []any) {
	relabel, _ := job["relabel_configs"].([]any)
	job["relabel_configs"] = append(relabel, object{"target_label": "__address__", "replacement": api})
	job["static_configs"] = targets
}

// get decodes an answer of the server's API.
func (s server) get(path string, data any) error {
	r, err := http.Get("http://" + string(s) + path)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	answer := struct {
		Error string
		Data  any
	}{Data: data}
	if err := json.NewDecoder(r.Body).Decode(&answer); err != nil {
		return err
	}
	if answer.Error != "" {
		return fmt.Errorf("%s", answer.Error)
	}
	return nil
}

// has fails while an expression has no result, or none that is a number.
func (s server) has(expr string) error {
	var data struct {
		Result []struct{ Value [2]any }
	}
	if err := s.get("/api/v1/query?query="+url.QueryEscape(expr), &data); err != nil {
		return fmt.Errorf("%s: %w", expr, err)
	}
	for _, r := range data.Result {
		if r.Value[1] != "NaN" {
			return nil
		}
	}
	return fmt.Errorf("%s: %d series and no number", expr, len(data.Result))
}

// rules fails the test for each rule that the server cannot evaluate.
func (s server) rules(t *testing.T) {
	t.Helper()
	var data struct {
		Groups []struct {
			Rules []struct{ Name, Health, LastError string }
		}
	}
	if err := s.get("/api/v1/rules", &data); err != nil || len(data.Groups) == 0 {
		t.Fatalf("no rules: %v", err)
	}
	for _, r := range data.Groups[0].Rules {
		if r.Health != "ok" {
			t.Errorf("rule %s: %s %s", r.Name, r.Health, r.LastError)
		}
	}
}
