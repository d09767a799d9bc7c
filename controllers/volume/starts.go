package volume

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// New volumes start a few at a time on each node. A kubelet that starts dozens of pods at once is
// slow for all its pods, and replicas that get too little CPU time miss their target's deadlines.
// A volume waits for the nodes that are best for it: a short wait must not decide where data lives.
// Of those that wait for a node, the oldest starts first (line.go).

// maxStart keeps volumes that cannot start from blocking the others.
const maxStart = time.Minute

// startedAt returns when a volume was placed, if its target has not served yet.
func startedAt(v *v1alpha1.Volume) (at time.Time, starts bool) {
	c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionPlaced)
	if c == nil || len(v.Status.Replicas) == 0 || v.Status.State != v1alpha1.VolumePending || v.DeletionTimestamp != nil {
		return at, false
	}
	return c.LastTransitionTime.Time, true
}

// countStarts counts the replicas on each node that have their turn to start.
func countStarts(starting []*v1alpha1.Volume, now time.Time) map[string]int {
	return countByNode(starting, func(v *v1alpha1.Volume) bool {
		at, _ := startedAt(v)
		return now.Sub(at).Abs() < maxStart // the clock may have been set back
	})
}

// countByNode counts the replicas on each node, of the volumes that match.
func countByNode(volumes []*v1alpha1.Volume, matches func(*v1alpha1.Volume) bool) map[string]int {
	counts := map[string]int{}
	for _, v := range volumes {
		if matches(v) {
			for _, r := range v.Status.Replicas {
				counts[r.Node]++
			}
		}
	}
	return counts
}

// queueForStart reports whether a new volume must wait before it is placed on these sites.
func (p *pass) queueForStart(sites []Site) bool {
	starting, limit := countStarts(p.neighbors.starting, p.Now), p.settings.StartsPerNode
	if limit <= 0 || !slices.ContainsFunc(sites, func(s Site) bool { return starting[s.Node]+p.neighbors.ahead[s.Node] >= limit }) {
		return false
	}
	for _, s := range sites {
		p.plan.queuedOn = append(p.plan.queuedOn, s.Node)
	}
	p.finding(v1alpha1.ConditionPlaced, metav1.ConditionFalse, v1alpha1.ReasonQueued, fmt.Sprintf(
		"volume %s is placed when other new volumes have started; each node starts %d at a time", p.Volume.Name, limit))
	p.again(retryLater)
	return true
}
