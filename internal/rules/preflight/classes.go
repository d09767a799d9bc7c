package preflight

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/findings"
	"github.com/cask-storage/cask/internal/rules/placement"
	"github.com/cask-storage/cask/internal/rules/settings"
)

// class is a StorageClass that exists or is planned.
type class struct {
	name       string
	spec       v1alpha1.VolumeSpec
	fileSystem string
}

// parseClasses returns the valid classes, and reports the others.
func parseClasses(s *State, found *findings.Set) []class {
	var all []class
	for _, c := range s.Classes {
		spec, fileSystem, err := settings.Parse(c.Parameters, nil)
		fileSystem = cmp.Or(c.Parameters["csi.storage.k8s.io/fstype"], fileSystem, "ext4")
		if err == nil && fileSystem != "ext4" && fileSystem != "xfs" {
			err = fmt.Errorf("the file system is %q: use ext4 or xfs", fileSystem)
		}
		if err != nil {
			found.Add(problemOf("StorageClass", problem(findings.Error, "StorageClass", "Claims of these StorageClasses stay Pending, because a parameter is wrong.",
				"delete the class, and create it again with correct parameters")), findings.Object{Name: c.Name, Detail: err.Error()})
			continue
		}
		all = append(all, class{c.Name, spec, fileSystem})
	}
	if s.Settings.Replicas > 0 {
		planned := class{"(planned)", settings.Defaults(), "ext4"}
		planned.spec.Replicas = s.Settings.Replicas
		all = append(all, planned)
	}
	return all
}

// needs is what the classes ask of each node.
type needs struct {
	fileSystems []string
	keys        bool // of NVMe/TCP volumes
	iSCSI       bool // for pods
}

func needsOf(classes []class) needs {
	var n needs
	for _, c := range classes {
		n.fileSystems = append(n.fileSystems, c.fileSystem)
		n.keys = n.keys || settings.NodesAuthenticate(&c.spec)
		forPods := len(c.spec.Initiators) == 0 && c.spec.AuthenticationSecret == ""
		n.iSCSI = n.iSCSI || (forPods && c.spec.Frontend == v1alpha1.FrontendISCSI)
	}
	return n
}

func checkReplicas(s *State, classes []class, found *findings.Set) {
	for _, c := range classes {
		places, known := countPlaces(s, c)
		if !known || places >= int(c.spec.Replicas) {
			continue
		}
		found.Add(problemOf("StorageClass", problem(findings.Error, "TooFewNodes", "Claims of these StorageClasses stay Pending, because each replica needs a node of its own.",
			"add nodes to the pool, tolerate their taints (volumePods.tolerations in the chart), or use a class with fewer replicas")),
			findings.Object{Name: c.name, Detail: fmt.Sprintf("replicas: %d, nodes that can take one: %d", c.spec.Replicas, places)})
	}
}

// countPlaces counts the nodes that can take a replica of a class. A node that is cordoned or not
// ready counts, because it is expected to return.
func countPlaces(s *State, c class) (count int, known bool) {
	if len(s.Pools) == 0 {
		for i := range s.Nodes {
			if n := &s.Nodes[i]; n.RunsCask() && n.hasImages() && !slices.ContainsFunc(n.Taints, keepsReplicasAway) {
				count++
			}
		}
		return count, s.NoPools && !findings.HasName(s.Unread, "nodes")
	}
	names := map[string]bool{}
	for _, p := range s.Pools {
		if placement.MayUse(&c.spec, &p) {
			for _, name := range listOpenNodes(&p) {
				names[name] = true
			}
		}
	}
	return len(names), true
}

// keepsReplicasAway reports whether a taint prevents scheduling, and is not one that Kubernetes removes by itself.
func keepsReplicasAway(t corev1.Taint) bool {
	temporary := strings.HasPrefix(t.Key, "node.kubernetes.io/") || strings.HasPrefix(t.Key, "node.cloudprovider.kubernetes.io/")
	return !temporary && t.Effect != corev1.TaintEffectPreferNoSchedule
}

// listOpenNodes returns the nodes that have reported to a pool, without those that are tainted or evacuated.
func listOpenNodes(p *v1alpha1.StoragePool) []string {
	closed := map[string]bool{}
	for _, c := range p.Status.Closed {
		closed[c.Name] = c.Reason == v1alpha1.ClosedTainted
	}
	if p.Spec.Evacuate != nil {
		for _, name := range *p.Spec.Evacuate {
			closed[name] = true
		}
	}
	var open []string
	for _, n := range p.Status.Nodes {
		if !closed[n.Name] {
			open = append(open, n.Name)
		}
	}
	return open
}
