package volume

import (
	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/members"
)

// podID names a pod of a volume by its labels.
type podID struct{ volume, role, replica string }

// tally sums what Volumes take of the cluster, by their status. Its zero value is empty.
type tally struct {
	space    map[Location]int64
	pods     map[string]map[podID]int64 // by node: those that run there, or will
	services int64
	turns    int64                       // volumes that have their turn to be updated
	tasks    map[string]*v1alpha1.Volume // by name: those that have their turn to be awake
	starting map[string]*v1alpha1.Volume // by name: see startedAt
	leaving  map[string]*v1alpha1.Volume // by name: see isLeaving
}

// count adds a Volume with sign 1, and removes it with -1.
func (t *tally) count(v *v1alpha1.Volume, sign int64) {
	if t.space == nil {
		t.space, t.pods, t.tasks = map[Location]int64{}, map[string]map[podID]int64{}, map[string]*v1alpha1.Volume{}
		t.starting = map[string]*v1alpha1.Volume{}
		t.leaving = map[string]*v1alpha1.Volume{}
	}
	for _, r := range v.Status.Replicas {
		if !r.Released {
			addTo(t.space, Location{r.Node, r.Pool, r.Disk}, sign*spaceOf(v, r))
		}
	}
	for _, pod := range expectedPods(v) {
		if t.pods[pod.node] == nil {
			t.pods[pod.node] = map[podID]int64{}
		}
		if addTo(t.pods[pod.node], pod.podID, sign); len(t.pods[pod.node]) == 0 {
			delete(t.pods, pod.node)
		}
	}
	t.services += sign * countServices(v)
	if holdsTurn(v) {
		t.turns += sign
	}
	if delete(t.tasks, v.Name); sign > 0 && hasWakeTurn(&v.Status) {
		t.tasks[v.Name] = v
	}
	delete(t.starting, v.Name)
	if _, starts := startedAt(v); starts && sign > 0 {
		t.starting[v.Name] = v
	}
	if delete(t.leaving, v.Name); sign > 0 && isLeaving(v) {
		t.leaving[v.Name] = v
	}
}

// addTo keeps no entry whose sum is zero.
func addTo[K comparable](sums map[K]int64, key K, n int64) {
	if sums[key] += n; sums[key] == 0 {
		delete(sums, key)
	}
}

func holdsTurn(v *v1alpha1.Volume) bool { return v.DeletionTimestamp == nil && hasTurn(&v.Status) }

type podOnNode struct {
	podID
	node string
}

// expectedPods lists the pods that a volume is to have. A new target is listed for each node that
// it prefers: see room.go.
func expectedPods(v *v1alpha1.Volume) (pods []podOnNode) {
	if len(v.Status.Replicas) == 0 || v.Status.Asleep() || v.Status.State == v1alpha1.VolumeDeleting {
		return nil
	}
	targetNodes := []string{v.Spec.PreferredNode}
	for _, r := range v.Status.Replicas {
		if !members.Left(&v.Status, r) {
			pods = append(pods, podOnNode{podID{v.Name, v1alpha1.RoleReplica, r.ID}, r.Node})
			targetNodes = append(targetNodes, r.Node)
		}
	}
	if v.Status.Target.Node != "" {
		targetNodes = []string{v.Status.Target.Node}
	}
	for _, node := range targetNodes {
		if node != "" {
			pods = append(pods, podOnNode{podID{volume: v.Name, role: v1alpha1.RoleTarget}, node})
		}
	}
	return pods
}

// countServices counts the Services that a volume has, or is about to get.
func countServices(v *v1alpha1.Volume) (n int64) {
	if len(v.Status.Replicas) == 0 {
		return 0
	}
	for _, r := range v.Status.Replicas {
		if !r.Releasing && !v.Status.Asleep() {
			n++
		}
	}
	return n + 1
}
