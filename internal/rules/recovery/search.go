package recovery

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Orphans lists the extents to read: those of volumes that have no Volume, or one without replicas.
func Orphans(s *State) []Extent {
	placed := map[string]bool{}
	for _, v := range s.Volumes {
		placed[v.Name] = len(v.Status.Replicas) > 0
	}
	return slices.DeleteFunc(listUnlisted(s.Pools), func(x Extent) bool { return placed[x.Volume] })
}

func listUnlisted(pools []v1alpha1.StoragePool) (all []Extent) {
	for _, pool := range pools {
		for _, n := range pool.Status.Nodes {
			if n.Search == nil {
				continue
			}
			for _, x := range n.Search.Unlisted {
				all = append(all, Extent{UnlistedExtent: x, Node: n.Name, Pool: pool.Name})
			}
		}
	}
	return all
}

// advice finds the command in the message of a node or disk that a pool does not take by itself.
var advice = regexp.MustCompile(`(` + v1alpha1.AnnotationAdoptDisks + `|` + v1alpha1.AnnotationRenamedNodes + `)=([-a-z0-9.,=]*[a-z0-9])`)

// findUnsearched returns the places that may have further extents. The command in the message of
// each would undo those of the others, so it joins them.
func findUnsearched(s *State) (places, commands []string) {
	if len(s.Pools) == 0 {
		return []string{"there is no StoragePool; create the pools again, with their former names, directories and devices"}, nil
	}
	for _, pool := range s.Pools {
		problems := listProblems(&pool)
		places = append(places, problems...)
		values := map[string][]string{}
		for _, m := range advice.FindAllStringSubmatch(strings.Join(problems, "\n"), -1) {
			values[m[1]] = append(values[m[1]], strings.FieldsFunc(m[2]+","+pool.Annotations[m[1]], func(r rune) bool { return r == ',' || r == ' ' })...)
		}
		for _, key := range slices.Sorted(maps.Keys(values)) {
			value := strings.Join(slices.Compact(slices.Sorted(slices.Values(values[key]))), ",")
			commands = append(commands, fmt.Sprintf("kubectl annotate --overwrite storagepool %s %s=%s", pool.Name, key, value))
		}
	}
	return places, commands
}

func listProblems(pool *v1alpha1.StoragePool) (problems []string) {
	if ready, all, _ := strings.Cut(pool.Status.ReadyNodes, "/"); ready != all || ready == "" {
		problems = append(problems, fmt.Sprintf("pool %s: not all of its nodes are ready; see kubectl cask pools", pool.Name))
	}
	for _, n := range pool.Status.Nodes {
		if n.Search == nil {
			problems = append(problems, fmt.Sprintf("node %s in pool %s: %s: %s", n.Name, pool.Name, n.Reason, n.Message))
		}
		for _, d := range n.AllDisks() {
			if d.Lost() || d.State == v1alpha1.DiskStarting || d.Reason == "OtherPool" {
				problems = append(problems, fmt.Sprintf("device %s of node %s in pool %s is %s: %s", d.Device, n.Name, pool.Name, d.State, d.Message))
			}
		}
	}
	return problems
}
