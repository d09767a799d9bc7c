package recovery

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cask-storage/cask/pkg/quorum"
)

// describeLoss says what a recovery from the chosen extents may lose; empty if nothing.
func (f *found) describeLoss() string {
	at := f.best.position()
	later := fmt.Sprintf("writes after about operation %d may be lost, flushed ones too", at.Seq)
	if !f.current {
		return "an older release has used the extents last, so they do not say which replicas voted. If a node or disk is missing, " + later +
			". If the volume was ever started empty, use the extents of one set only, by their creation times"
	}
	r := f.newest.record
	voters, joining := f.listMissing(r.Voters), f.listMissing(r.Joining)
	// At these levels one replica is a quorum, so it can remove others that have not heard of its vote.
	alone := len(voters)+len(joining) >= r.MinVoters || r.Level == quorum.One || r.Level == quorum.Local
	sys, err := r.Quorum().System()
	holds := func(id quorum.ReplicaID) bool {
		return slices.ContainsFunc(f.used(), func(c *candidate) bool { return c.id() == id && c.Report.HasData })
	}
	switch {
	case len(voters) == 0 && (len(joining) == 0 || !alone):
		return ""
	case len(voters) == 0:
		return fmt.Sprintf("%s may have become a voter, and is missing: %s", listReplicas(joining), later)
	case err == nil && sys.Recover(holds) && !alone:
		return fmt.Sprintf("%s voted, and is missing. By the quorum rule, the others have every flushed write, "+
			"unless the volume was once revived without them", listReplicas(voters))
	}
	return fmt.Sprintf("%s voted, and is missing: %s. These may also be the remains of a volume that was deleted while their node was away", listReplicas(voters), later)
}

func (f *found) listMissing(ids []quorum.ReplicaID) (missing []string) {
	for _, id := range ids {
		if !slices.ContainsFunc(f.used(), func(c *candidate) bool { return c.id() == id }) {
			missing = append(missing, string(id))
		}
	}
	return missing
}

// listReplicas returns a subject in the singular.
func listReplicas(ids []string) string {
	if len(ids) == 1 {
		return "replica " + ids[0]
	}
	return "each of the replicas " + strings.Join(ids, ", ")
}
