// Package preflight decides what will not work on a cluster, from its API objects and from the
// facts that a probe has found on each node. docs/preflight.md lists the checks. Pure.
package preflight

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/findings"
)

// State is all that is known about a cluster. What could not be read is in Unread, and leads to no
// other finding.
type State struct {
	Version   string // of the API server
	Namespace string // of Cask
	Installed bool
	Settings  Settings

	OpenShift    bool
	NoSnapshots  bool     // the VolumeSnapshot API is missing
	CiliumBlocks bool     // the cluster has Cilium, and only an ipBlock admits nodes to targets
	PodSecurity  string   // the level that the namespace's label enforces
	Denied       []string // what an installation needs, and the user may not do
	Unavailable  []string // Cask's Deployments without an available pod
	NoPools      bool     // the cluster has no StoragePool

	Pools   []v1alpha1.StoragePool
	Classes []storagev1.StorageClass // those of Cask
	Nodes   []Node
	// NoProbes says why no node was probed; nil if probes were started.
	NoProbes *Failure
	Unread   []findings.Object
}

// Settings are those of the installation, or those that the user plans.
type Settings struct {
	KubeletDir    string `json:"kubeletDir"`
	AttachPath    string `json:"attachPath"`
	SELinuxType   string `json:"seLinuxType,omitempty"`
	PoolDirectory string `json:"poolDirectory,omitempty"` // of a planned pool on all nodes
	Replicas      int32  `json:"replicas,omitempty"`      // of a planned StorageClass
}

// The values of Settings.AttachPath, as in the chart.
const (
	PathAuto   = "auto"
	PathKernel = "kernel"
	PathUser   = "user-space"
)

// KindNode is the kind of the findings about nodes.
const KindNode = "Node"

// Node is one node, with the result of its probe.
type Node struct {
	Name    string
	Labels  map[string]string
	Taints  []corev1.Taint
	Info    corev1.NodeSystemInfo
	Ready   bool
	Skipped bool // the user has not selected it; it only counts as a place for replicas

	// DownPods has the reason for each of Cask's DaemonSets that has no ready pod here.
	DownPods map[string]string
	// NoSuccessor says why no new attach pod has started, while a retired one attaches volumes.
	NoSuccessor string

	Facts   *Facts
	Failure *Failure // why there are no Facts
	// The API server's clock was in this range when the probe ran.
	Earliest, Latest time.Time
}

// Failure says why there are no facts.
type Failure struct {
	Cause  Cause
	Detail string
}

// Cause is the class of a Failure.
type Cause int

// The causes.
const (
	NoImage     Cause = iota // neither installed nor given
	NoRights                 // the user may not create, read or delete the pods
	Refused                  // the API server refuses the pod
	ImagePull                // the node cannot get the image
	DidNotStart              // the pod did not start or end in time
	Crashed                  // the probe ended without facts
	OutOfTime                // the command ended first
)

// RunsCask reports whether Cask's DaemonSets select the node.
func (n *Node) RunsCask() bool { return n.isLinux() && !n.isFargate() }

// CanProbe reports whether the node should get a probe.
func (n *Node) CanProbe() bool { return !n.Skipped && n.Ready && n.RunsCask() && n.hasImages() }

func (n *Node) isLinux() bool {
	return cmp.Or(n.Labels[corev1.LabelOSStable], n.Info.OperatingSystem, "linux") == "linux"
}

func (n *Node) isFargate() bool { return n.Labels["eks.amazonaws.com/compute-type"] == "fargate" }

// hasImages reports whether Cask is built for the node's architecture.
func (n *Node) hasImages() bool {
	return slices.Contains([]string{"", "amd64", "arm64"}, n.Info.Architecture)
}

// PoolsOn returns the pools that select a node. The planned pool has no name.
func (s *State) PoolsOn(n *Node) []v1alpha1.StoragePool {
	var on []v1alpha1.StoragePool
	for _, p := range s.Pools {
		if selects(p.Spec.NodeSelector, n.Labels) {
			on = append(on, p)
		}
	}
	if dir := s.Settings.PoolDirectory; dir != "" && !slices.ContainsFunc(on, func(p v1alpha1.StoragePool) bool { return p.Spec.Directory == dir }) {
		on = append(on, v1alpha1.StoragePool{Spec: v1alpha1.StoragePoolSpec{Directory: dir}})
	}
	return on
}

// selects reports whether a selector matches. An absent one matches everything, and an invalid one nothing.
func selects(selector *metav1.LabelSelector, set map[string]string) bool {
	if selector == nil {
		return true
	}
	sel, err := metav1.LabelSelectorAsSelector(selector)
	return err == nil && sel.Matches(labels.Set(set))
}

// Check adds the findings about a cluster to a set.
func Check(s *State, found *findings.Set) {
	found.AddUnread(s.Unread)
	checkVersion(s, found)
	checkPlatform(s, found)
	checkInstallation(s, found)
	checkNoProbes(s, found)
	classes := parseClasses(s, found)
	checkReplicas(s, classes, found)
	needed := needsOf(classes)
	for i := range s.Nodes {
		if n := &s.Nodes[i]; !n.Skipped {
			nodeCheck{state: s, node: n, needs: needed, found: found}.run()
		}
	}
}
