// Package findings holds the results of kubectl cask preflight and uninstall --check. Findings
// with the same text are merged, so that a report stays short for any number of nodes and volumes.
// Pure.
package findings

import (
	"cmp"
	"slices"
)

// Severity says how bad a finding is.
type Severity string

// The severities, from worst to best.
const (
	Error      Severity = "Error"      // something will not work
	NotChecked Severity = "NotChecked" // it is not known whether something works
	Warning    Severity = "Warning"    // something works with a limit or a risk
	OK         Severity = "OK"         // the result if there is no finding
)

func (s Severity) rank() int { return slices.Index([]Severity{Error, NotChecked, Warning, OK}, s) }

// Problem is the text of a finding. It has nothing that differs between its objects.
type Problem struct {
	Severity Severity `json:"severity"`
	Check    string   `json:"check"`          // a stable name, for scripts and for the docs
	Kind     string   `json:"kind,omitempty"` // of the objects
	What     string   `json:"what"`
	Remedy   string   `json:"remedy"`
}

// Object is a node, a volume or another object that has a problem.
type Object struct {
	Name   string `json:"name"`
	Detail string `json:"detail,omitempty"`
}

// HasName reports whether one of the objects has a name.
func HasName(objects []Object, name string) bool {
	return slices.ContainsFunc(objects, func(o Object) bool { return o.Name == name })
}

// Finding is a problem and its objects. A problem of the whole cluster has none.
type Finding struct {
	Problem
	Objects []Object `json:"objects,omitempty"`
}

// Set collects findings. The zero value is empty.
type Set struct{ objects map[Problem][]Object }

// Add records that the objects have a problem.
func (s *Set) Add(p Problem, objects ...Object) {
	if s.objects == nil {
		s.objects = map[Problem][]Object{}
	}
	s.objects[p] = append(s.objects[p], objects...)
}

// AddNames records that the named objects have a problem. Without names it does nothing.
func (s *Set) AddNames(p Problem, names []string) {
	for _, name := range names {
		s.Add(p, Object{Name: name})
	}
}

// Sorted returns the findings, the worst first. It is never nil.
func (s *Set) Sorted() []Finding {
	all := []Finding{}
	for p, objects := range s.objects {
		slices.SortFunc(objects, func(a, b Object) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Detail, b.Detail)) })
		all = append(all, Finding{p, objects})
	}
	slices.SortFunc(all, func(a, b Finding) int {
		return cmp.Or(a.Severity.rank()-b.Severity.rank(), cmp.Compare(a.Check, b.Check), cmp.Compare(a.What, b.What), cmp.Compare(a.Remedy, b.Remedy))
	})
	return all
}

// Worst returns the severity of the worst finding.
func Worst(all []Finding) Severity {
	worst := OK
	for _, f := range all {
		worst = worse(worst, f.Severity)
	}
	return worst
}

// WorstByName returns the worst severity of each object of a kind that has findings.
func WorstByName(all []Finding, kind string) map[string]Severity {
	worst := map[string]Severity{}
	for _, f := range all {
		if f.Kind != kind {
			continue
		}
		for _, o := range f.Objects {
			worst[o.Name] = worse(cmp.Or(worst[o.Name], OK), f.Severity)
		}
	}
	return worst
}

func worse(a, b Severity) Severity {
	if b.rank() < a.rank() {
		return b
	}
	return a
}

// AddUnread records what could not be read from the API server. Each name is a resource.
func (s *Set) AddUnread(resources []Object) {
	for _, r := range resources {
		s.Add(Problem{NotChecked, "Unread", "Resource", "These resources could not be read, so the checks that need them did not run.",
			"run the command as a user who may read them"}, r)
	}
}
