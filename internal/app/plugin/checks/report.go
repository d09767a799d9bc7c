package checks

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/cask-storage/cask/internal/rules/findings"
	"github.com/cask-storage/cask/internal/rules/preflight"
)

// The text shows this many lines of objects for each finding, and this many names in each line.
const (
	maxLines = 10
	maxNames = 10
)

// Report is the result of a check. Its JSON is what -o json prints.
type Report struct {
	Result     findings.Severity   `json:"result"`
	Kubernetes string              `json:"kubernetes"`
	Installed  bool                `json:"installed"`
	Namespace  string              `json:"namespace"`
	Settings   *preflight.Settings `json:"settings,omitempty"`
	Findings   []findings.Finding  `json:"findings"`
	Nodes      []NodeResult        `json:"nodes,omitempty"`
	Note       string              `json:"-"` // the last line of the text

	heading, verdict string // of the text
}

// NodeResult is the worst finding of a node, with the facts if it was probed.
type NodeResult struct {
	Name   string            `json:"name"`
	Result findings.Severity `json:"result"`
	Facts  *preflight.Facts  `json:"facts,omitempty"`
}

// WriteJSON prints the whole report.
func (r *Report) WriteJSON(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(r)
}

// WriteText prints the report for people. Long lists are cut.
func (r *Report) WriteText(w io.Writer) error {
	var b strings.Builder
	installation := "No installation of Cask was found."
	if r.Installed {
		installation = fmt.Sprintf("Cask is installed in the namespace %s.", r.Namespace)
	}
	fmt.Fprintf(&b, "Kubernetes %s. %s\n%s\n", r.Kubernetes, installation, r.heading)
	for _, f := range r.Findings {
		fmt.Fprintf(&b, "\n%s (%s): %s\n", f.Severity, f.Check, f.What)
		writeObjects(&b, f)
		fmt.Fprintf(&b, "  -> %s\n", f.Remedy)
	}
	writeNodes(&b, r.Nodes)
	fmt.Fprintf(&b, "\n%s\n", r.verdict)
	if r.Note != "" {
		fmt.Fprintln(&b, r.Note)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// writeObjects prints one line for all objects that have the same detail.
func writeObjects(b *strings.Builder, f findings.Finding) {
	var details []string
	names := map[string][]string{}
	for _, o := range f.Objects {
		if names[o.Detail] == nil {
			details = append(details, o.Detail)
		}
		names[o.Detail] = append(names[o.Detail], o.Name)
	}
	rest := len(f.Objects)
	for _, detail := range details[:min(len(details), maxLines)] {
		rest -= len(names[detail])
		fmt.Fprintf(b, "  %s %s", f.Kind, joinNames(names[detail]))
		if detail != "" {
			b.WriteString(": " + detail)
		}
		b.WriteString("\n")
	}
	if rest > 0 {
		fmt.Fprintf(b, "  and %d more; -o json lists all\n", rest)
	}
}

func writeNodes(b *strings.Builder, nodes []NodeResult) {
	if len(nodes) == 0 {
		return
	}
	names := map[findings.Severity][]string{}
	for _, n := range nodes {
		names[n.Result] = append(names[n.Result], n.Name)
	}
	b.WriteString("\nNodes\n")
	for _, result := range []findings.Severity{findings.Error, findings.NotChecked, findings.Warning, findings.OK} {
		if len(names[result]) > 0 {
			fmt.Fprintf(b, "  %-12s %s\n", result, joinNames(names[result]))
		}
	}
}

func joinNames(names []string) string {
	if len(names) <= maxNames {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
}
