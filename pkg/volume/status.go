package volume

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replication"
)

// Status describes a volume for its users.
type Status struct {
	Phase   Phase
	Epoch   uint64
	Quorum  bool // a write quorum is in sync
	Level   quorum.Level
	Floor   int    // the lowest number of voters; 0 without a Layout
	Settled bool   // level and voters are those of the Layout
	Exposed uint64 // acknowledged operations that only one voter has
	Change  string // of level or voters, in progress
	Unclean string // why acknowledged writes may be missing; empty: none are
	Err     error  // why the target has stopped
	Size    uint64 // bytes that hosts may use; 0: not known
	// Resizing says why the volume does not have the wanted size, and ResizeReason the same
	// in CamelCase. Both are empty when it has.
	Resizing, ResizeReason string
	Waiting                string // what the target waits for before it serves
	Replicas               []ReplicaStatus
	Verified               Verification // the last one; there was none if it has not ended
	Verifying              bool         // a verification is in progress
	Repaired               RepairResult // of the last request; there was none if it has not ended
	Rewritten              uint64       // bytes, by all repair requests since the target started
	Described              string       // the Tag of the last Description that the replicas in sync have answered
}

// ReplicaStatus describes one replica.
type ReplicaStatus struct {
	ID          quorum.ReplicaID
	Voter       bool
	State       string // Offline, CatchingUp, InSync, Rebuilding, Failed
	Reason      string // CamelCase
	Text        string
	Done, Total uint64 // bytes of a rebuild
	// Bytes that the replica could not read since the target started: all that were Found,
	// those that were Healed from another replica, and those that are still Damaged.
	Found, Healed, Damaged uint64
	Repair                 string // a recent repair
	Trouble                string // damage that stays, and what to do
}

// Status describes the core now.
func (c *Core) Status() Status {
	s := Status{Phase: c.phase, Epoch: uint64(c.rec.Epoch), Err: c.stop, Level: cmp.Or(c.rec.Level, c.cfg.Level), Quorum: c.writable()}
	for _, p := range c.peers {
		s.Replicas = append(s.Replicas, p.status(slices.Contains(c.voters, p)))
	}
	for _, a := range c.activities {
		a.status(&s)
	}
	return s
}

func (p *peer) status(voter bool) ReplicaStatus {
	r := ReplicaStatus{ID: p.id, Voter: voter, State: "CatchingUp", Text: p.text}
	state := p.state
	if state == greeting && p.reason != replication.OK { // it has failed, and is asked again
		state = failed
	}
	switch state {
	case down:
		r.State, r.Reason = "Offline", "NotConnected"
	case synced:
		r.State, r.Reason = "InSync", "InSync"
	case rebuilding, backfilling:
		r.State, r.Reason = "Rebuilding", "CopyingBlocks"
	case failed:
		r.State, r.Reason = "Failed", p.reason.String()
	case heard:
		if p.turnAt != 0 {
			r.Reason, r.Text = replication.ErrTurn.String(), "it waits for its turn: its host is busy with other rebuilds"
			break
		}
		r.Reason = "WaitsForRebuild"
	default:
		r.Reason = "Joining"
	}
	return r
}

func (r *recovery) status(s *Status) { s.Unclean, s.Waiting = r.unclean, r.waitsFor() }

// waitsFor says what a target that does not serve yet waits for.
func (r *recovery) waitsFor() string {
	switch r.phase {
	case Loading, Acquiring, Breaking, Initializing:
		return "the volume's record to be read and changed"
	case Leasing:
		return "the lease of an earlier target to end"
	case Fencing, Tailing, Joining:
	default:
		return ""
	}
	var missing []string
	for _, p := range r.voters {
		if why := r.explainMissing(p); why != "" {
			missing = append(missing, fmt.Sprintf("%s (%s)", p.id, why))
		}
	}
	if len(missing) == 0 {
		return "replicas to catch up"
	}
	return "enough replicas that are known to have every acknowledged write; missing: " + strings.Join(missing, ", ")
}

// explainMissing says why a voter does not count in recovery; empty if it does.
func (r *recovery) explainMissing(p *peer) string {
	switch {
	case p.state == returning:
		return "goes back to what it had before its rebuild"
	case p.unheard():
		return "not connected"
	case p.state == failed:
		return p.reason.String()
	case p.state == heard && p.st.Flags&replication.FlagSuspect != 0:
		return "lost its memory"
	case p.state == heard && !r.holds(p):
		return p.membership().String()
	}
	return ""
}
