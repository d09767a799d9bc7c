package preflight

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/causes"
	"github.com/cask-storage/cask/internal/rules/findings"
)

const (
	defaultReservePercent = 10      // of a StoragePool
	sharedReservePercent  = 20      // a margin above the 15% at which a kubelet evicts pods by default
	minUsable             = 1 << 30 // less space than this above the reserve is reported
)

func (c nodeCheck) checkKubelet() {
	k, expected := c.node.Facts.Kubelet, c.state.Settings.KubeletDir
	if k.Dir == "" {
		c.report(problem(findings.NotChecked, "KubeletDirectory", "The kubelet's directory was not found.",
			fmt.Sprintf("make sure that the kubelet's --root-dir is %s, on a shared mount", expected)), "")
		return
	}
	setDir := fmt.Sprintf("set kubeletDir=%s in the chart", k.Dir)
	// MicroK8s names the real directory, even where a link leads to it.
	mayUseLink := k.Resolved && k.ExpectedLeadsHere && k.Process != "kubelite"
	switch {
	case k.Dir == expected:
	case mayUseLink:
		c.report(problem(findings.Warning, "KubeletDirectory", fmt.Sprintf("%s leads to %s. Volumes can be mounted only if the kubelet knows its directory by the first name.", expected, k.Dir),
			"if the kubelet's --root-dir is the second, "+setDir), "")
	default:
		c.report(problem(findings.Error, "KubeletDirectory", fmt.Sprintf("Volumes cannot be mounted, because the kubelet's directory is %s, and not %s.", k.Dir, expected),
			setDir+"; all nodes need the same directory"), "")
	}
	if !k.Shared {
		c.report(problem(findings.Error, "MountPropagation", fmt.Sprintf("The pod cask-csi-node cannot start, because %s is not on a shared mount.", k.Dir),
			"run `mount --make-rshared /` on the node at each boot, before the kubelet starts"), "")
	}
}

// forPool returns the check for one pool. Like the operator, it does not need a pool to work on a
// tainted node without replicas, such as one of the control plane.
func (c nodeCheck) forPool(p v1alpha1.StoragePool) nodeCheck {
	if p.Name == "" {
		c.unused = slices.ContainsFunc(c.node.Taints, keepsReplicasAway)
		return c
	}
	tainted := slices.ContainsFunc(p.Status.Closed, func(n v1alpha1.ClosedNode) bool {
		return n.Name == c.node.Name && n.Reason == v1alpha1.ClosedTainted
	})
	c.unused = tainted && !slices.ContainsFunc(p.Status.Nodes, func(n v1alpha1.PoolNode) bool {
		uncounted := !n.Ready && n.PoolID != "" // it was in use, and cannot count its extents now
		return n.Name == c.node.Name && (n.Extents > 0 || uncounted)
	})
	return c
}

// checkPoolReports repeats what the IO containers of this node say. It needs no probe.
func (c nodeCheck) checkPoolReports() {
	for _, p := range c.state.PoolsOn(c.node) {
		i := slices.IndexFunc(p.Status.Nodes, func(n v1alpha1.PoolNode) bool { return n.Name == c.node.Name })
		notReady := problem(findings.Error, "PoolNotReady", fmt.Sprintf("StoragePool %s takes no replicas on these nodes.", p.Name),
			fmt.Sprintf("follow the message, or see `kubectl -n %s describe pods -l %s=%s`", c.state.Namespace, v1alpha1.LabelPool, p.Name))
		switch {
		case p.Name == "":
		case i < 0:
			c.forPool(p).report(notReady, "its IO container has not reported")
		case !p.Status.Nodes[i].Ready:
			c.forPool(p).report(notReady, p.Status.Nodes[i].Reason+": "+p.Status.Nodes[i].Message)
		}
	}
}

func (c nodeCheck) checkPools() {
	pools := c.state.PoolsOn(c.node)
	if len(pools) == 0 {
		return
	}
	c.checkSELinux()
	if c.node.Facts.Kubelet.Process == "" {
		c.report(problem(findings.NotChecked, "PoolHidden", "The kubelet's process was not found, so it is not known whether it sees the directories of pools.",
			"if the kubelet runs in a container, mount these directories into it"), "")
	}
	for _, p := range pools {
		c.forPool(p).checkPool(p)
	}
}

func (c nodeCheck) checkPool(p v1alpha1.StoragePool) {
	all := c.node.Facts.Directories
	i := slices.IndexFunc(all, func(d Directory) bool { return d.Path == p.Spec.Directory })
	if i < 0 {
		c.report(problem(findings.NotChecked, "PoolDirectory", fmt.Sprintf("The probe has not described %q.", p.Spec.Directory), "check that path on the node yourself"), "")
		return
	}
	c.checkDirectory(p.Spec, all[i])
	if p.Name == "" { // the IO container of a pool that exists reports this itself
		c.checkContent(all[i])
	}
}

// checkContent reports what the IO container of a new pool would refuse.
func (c nodeCheck) checkContent(d Directory) {
	const remedy = "choose another directory, or empty this one if you do not need its content"
	refused := problem(findings.Error, "PoolNotEmpty", fmt.Sprintf("A new pool refuses %s, because it is not empty.", d.Path), remedy)
	switch {
	case d.Contains != "":
		c.report(refused, fmt.Sprintf("it contains %q", d.Contains))
	case d.MarkedPool == "":
	case d.MarkedNode != c.node.Name:
		c.report(refused, fmt.Sprintf("it has a pool of the node %q", d.MarkedNode))
	case d.MarkedPool != "default": // the name of the chart's pool, and of the example
		c.report(problem(findings.Warning, "PoolNotEmpty", d.Path+" belongs to an earlier pool, so only a StoragePool of the same name can use it.",
			"use that name, or "+remedy), d.MarkedPool)
	}
}

func (c nodeCheck) checkSELinux() {
	f := c.node.Facts
	// Bottlerocket's policy allows what pools need.
	if !f.SELinuxEnforcing || c.state.Settings.SELinuxType != "" || strings.Contains(c.node.Info.OSImage, "Bottlerocket") {
		return
	}
	if f.SELinuxConfines {
		c.report(problem(findings.Error, "SELinux", "SELinux confines containers, so they cannot use the directory of a pool.", seLinuxRemedy), "")
		return
	}
	c.report(problem(findings.Warning, "SELinux", "SELinux is enforcing, but no container has the type container_t. If the runtime confines them, they cannot use the directory of a pool.",
		"if a pool reports `permission denied`, "+seLinuxRemedy), "")
}

func (c nodeCheck) checkDirectory(pool v1alpha1.StoragePoolSpec, d Directory) {
	const elsewhere = "mount a disk there, or choose another directory"
	if d.Error != "" {
		c.report(problem(findings.Error, "PoolDirectory", d.Path+" cannot be the directory of a pool.", "correct the path on the node, or choose another directory"), d.Error)
		return
	}
	if d.Hidden {
		c.report(problem(findings.Error, "PoolHidden", fmt.Sprintf("Replicas stay in ContainerCreating, because the kubelet does not see %s.", d.Path),
			"mount the directory into the kubelet's container, or choose one that it sees: on Talos, below /var/mnt"), "")
	}
	switch {
	case d.ReadOnly:
		c.report(problem(findings.Error, "PoolDirectory", d.Path+" is on a read-only file system.", elsewhere), "")
	case pool.Devices != nil: // the directory has no data
	case slices.Contains([]string{"tmpfs", "ramfs"}, d.FileSystem):
		c.report(problem(findings.Error, "PoolInMemory", d.Path+" is in memory, so a restart of the node loses its replicas.", elsewhere), d.FileSystem)
	case slices.Contains([]string{"nfs", "nfs4", "cifs", "smb3", "ceph"}, d.FileSystem):
		c.report(problem(findings.Warning, "PoolOnNetwork", d.Path+" is on a network file system, so its replicas may fail together.", elsewhere), d.FileSystem)
	default:
		c.checkSpace(d, int64(ptr.Deref(pool.ReservePercent, defaultReservePercent)))
	}
}

func (c nodeCheck) checkSpace(d Directory, reservePercent int64) {
	const moreSpace = "free space, enlarge the file system, or mount a larger disk there"
	sizes := fmt.Sprintf("%.1f of %.1f GiB free", float64(d.Free)/(1<<30), float64(d.Capacity)/(1<<30))
	switch {
	case causes.Full(d.Capacity, d.Free):
		c.report(problem(findings.Error, "PoolSpace", fmt.Sprintf("The file system of %s is full.", d.Path), moreSpace), sizes)
	case d.Free-d.Capacity/100*reservePercent < minUsable:
		c.report(problem(findings.Warning, "PoolSpace", fmt.Sprintf("%s has less than 1 GiB free above the pool's reserve of %d%%.", d.Path, reservePercent), moreSpace), sizes)
	}
	if d.WithKubelet && reservePercent < sharedReservePercent {
		c.report(problem(findings.Warning, "SharedFileSystem", d.Path+" shares the kubelet's file system, so full volumes can make the kubelet evict pods.",
			fmt.Sprintf("give the pool a disk of its own, or set its reservePercent to %d", sharedReservePercent)), "")
	}
}
