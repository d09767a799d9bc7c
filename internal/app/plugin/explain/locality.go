package explain

import (
	"fmt"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/moves"
)

// locality prints what is not on the pod's node, and what moves. None of it is a problem.
func (p *printer) locality(f *Facts) {
	notes := localityNotes(f)
	if len(notes) > 0 {
		p.line("\nLocality")
	}
	for _, note := range notes {
		p.line("  %s", note)
	}
}

func localityNotes(f *Facts) (notes []string) {
	v := f.Volume
	note := func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }
	if node := v.PinnedNode(); node != "" {
		note("The only replica is on %s, and pods that use the volume can run only there.", node)
	}
	if at := v.Status.Locality; at != nil && at.Message != "" {
		note("The target is not on the attached node %s: %s.", at.Node, at.Message)
	}
	switch m := v.Status.Move; {
	case v.Status.Moving():
		note("Replica %s has been moving to %s for %s (%s). It stays until its copy is in sync.", m.Replica, m.Node, f.age(m.Requested.Time), m.Reason)
	case moves.LacksLocalReplica(v):
		c := &moves.Cluster{Now: f.Now, Volumes: []v1alpha1.Volume{*v}, Pools: f.Pools, Nodes: f.Nodes}
		note("No replica is on the attached node %s: %s.", v.Spec.Attachment.Node, moves.WhyNotLocal(c, v))
	case m != nil && m.Failed != "":
		note("Replica %s did not move to %s %s ago: %s.", m.Replica, m.Node, f.age(m.Ended.Time), m.Failed)
	}
	return notes
}
