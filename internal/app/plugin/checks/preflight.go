package checks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/rest"

	"github.com/cask-storage/cask/internal/rules/findings"
	"github.com/cask-storage/cask/internal/rules/preflight"
	"github.com/cask-storage/cask/internal/rules/settings"
)

// Options are the flags of preflight.
type Options struct {
	Namespace   string             // in which to look for Cask first
	Settings    preflight.Settings // an empty field comes from the installation, or is the chart's default
	Image       string             // of the probe; empty means that of the installation
	PullSecrets []string
	Selector    string // of the nodes to check
	Parallel    int
	NodeTimeout time.Duration
	Progress    io.Writer
}

// Validate names the first flag that is wrong.
func (o *Options) Validate() error {
	s := o.Settings
	for _, d := range []struct{ flag, dir string }{{"--kubelet-dir", s.KubeletDir}, {"--pool-directory", s.PoolDirectory}} {
		if d.dir != "" && (!path.IsAbs(d.dir) || d.dir != path.Clean(d.dir) || d.dir == "/") {
			return fmt.Errorf("%s is %q: use an absolute path below /, without . or .. or a slash at the end", d.flag, d.dir)
		}
	}
	if _, err := labels.Parse(o.Selector); err != nil {
		return fmt.Errorf("--selector is %q: %w", o.Selector, err)
	}
	if _, _, err := settings.Parse(map[string]string{"replicas": fmt.Sprint(s.Replicas)}, nil); err != nil && s.Replicas != 0 {
		return fmt.Errorf("--replicas is %d: %w", s.Replicas, errors.Unwrap(err))
	}
	switch {
	case !slices.Contains([]string{"", preflight.PathAuto, preflight.PathKernel, preflight.PathUser}, s.AttachPath):
		return fmt.Errorf("--attach-path is %q: use auto, kernel or user-space", s.AttachPath)
	case o.Parallel < 1:
		return fmt.Errorf("--parallel is %d: use 1 or more", o.Parallel)
	case o.NodeTimeout <= 0:
		return fmt.Errorf("--node-timeout is %s: use a duration such as 2m", o.NodeTimeout)
	}
	return nil
}

// Preflight checks a cluster. If the context ends during the probes, the report has what is known by then.
func Preflight(ctx context.Context, cfg *rest.Config, o Options) (*Report, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	r, err := connect(ctx, cfg)
	if err != nil {
		return nil, err
	}
	g := &gatherer{reader: r, options: o, state: &preflight.State{Version: r.version, Namespace: o.Namespace, Settings: o.Settings}}
	if err := g.gather(ctx); err != nil {
		return nil, err
	}
	var found findings.Set
	g.probeNodes(ctx, &found)
	g.state.Unread = r.unread
	preflight.Check(g.state, &found)
	return reportPreflight(g.state, found.Sorted()), nil
}

func reportPreflight(s *preflight.State, found []findings.Finding) *Report {
	r := &Report{Result: findings.Worst(found), Kubernetes: s.Version, Namespace: s.Namespace, Installed: s.Installed, Settings: &s.Settings, Findings: found}
	worst := findings.WorstByName(found, preflight.KindNode)
	for _, n := range s.Nodes {
		if n.Skipped {
			continue
		}
		result := cmp.Or(worst[n.Name], findings.OK)
		if n.CanProbe() && n.Facts == nil && result != findings.Error {
			result = findings.NotChecked
		}
		r.Nodes = append(r.Nodes, NodeResult{n.Name, result, n.Facts})
	}
	r.heading = "Checked for " + describeSettings(s) + "."
	r.verdict = map[findings.Severity]string{
		findings.Error:      "Something will not work.",
		findings.NotChecked: "No error was found, but not everything was checked.",
		findings.Warning:    "No error was found.",
		findings.OK:         "Nothing is wrong.",
	}[r.Result]
	return r
}

func describeSettings(s *preflight.State) string {
	parts := []string{"kubeletDir " + s.Settings.KubeletDir, "attach.path " + s.Settings.AttachPath}
	if s.Settings.SELinuxType != "" {
		parts = append(parts, "seLinuxType "+s.Settings.SELinuxType)
	}
	if s.Settings.PoolDirectory != "" {
		parts = append(parts, "a planned pool in "+s.Settings.PoolDirectory)
	}
	if s.Settings.Replicas > 0 {
		parts = append(parts, fmt.Sprintf("a planned class with replicas %d", s.Settings.Replicas))
	}
	return strings.Join(parts, ", ")
}
