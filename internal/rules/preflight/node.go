package preflight

import (
	"fmt"
	"time"

	"github.com/cask-storage/cask/internal/rules/findings"
)

// nodeCheck applies the rules to one node.
type nodeCheck struct {
	state *State
	node  *Node
	needs needs
	found *findings.Set
	// unused says that the findings are about a pool that has and gets no replicas on this node.
	unused bool
}

// report records a problem of this node. detail is what differs from node to node.
func (c nodeCheck) report(p findings.Problem, detail string) {
	if c.unused && p.Severity == findings.Error {
		p.Severity, p.What = findings.Warning, p.What+" This matters only if volumes will tolerate the taints of these nodes."
	}
	c.found.Add(problemOf(KindNode, p), findings.Object{Name: c.node.Name, Detail: detail})
}

func (c nodeCheck) run() {
	if !c.checkObject() {
		return
	}
	c.checkPods()
	c.checkPoolReports()
	if c.node.Failure != nil {
		c.report(explainFailure(c.node.Failure.Cause), c.node.Failure.Detail)
	}
	if c.node.Facts == nil {
		return
	}
	c.checkUserSpacePath()
	c.checkKernelPath()
	c.checkFileSystem("ext4", c.node.Facts.Ext4)
	c.checkFileSystem("xfs", c.node.Facts.XFS)
	c.checkDeviceHolders()
	c.checkKubelet()
	c.checkPools()
	c.checkClock()
}

// checkObject checks the Node object, and reports whether more can be checked.
func (c nodeCheck) checkObject() bool {
	const keepAway = "keep pods with Cask's volumes off these nodes"
	switch n := c.node; {
	case !n.isLinux():
		c.report(problem(findings.Warning, "OperatingSystem", "Pods cannot use volumes on nodes that do not run Linux.", keepAway), n.Info.OperatingSystem)
	case n.isFargate():
		c.report(problem(findings.Warning, "Fargate", "Pods cannot use volumes on Fargate.", keepAway+", and Cask's namespace out of Fargate profiles"), "")
	case !n.hasImages():
		c.report(problem(findings.Error, "Architecture", "Cask has images only for amd64 and arm64, so its pods cannot start on these nodes.",
			keepAway+", and leave them out of each StoragePool by its nodeSelector"), n.Info.Architecture)
	case !n.Ready:
		c.report(problem(findings.NotChecked, "NodeNotReady", "These nodes are not ready.", "run the command again when they are"), "")
	default:
		if n.Info.Architecture == "arm64" {
			c.report(problem(findings.Warning, "Architecture", "Cask is built for arm64, but has not been tested on it.", "try it with data that you can lose"), "")
		}
		return true
	}
	return false
}

func (c nodeCheck) checkPods() {
	for name, why := range c.node.DownPods {
		c.report(problem(findings.Error, "NodePodDown", fmt.Sprintf("Volumes cannot be mounted, because the pod %s is not ready.", name),
			fmt.Sprintf("`kubectl -n %s describe daemonsets,pods -l app.kubernetes.io/component=%s` shows why", c.state.Namespace, name)), why)
	}
	if why := c.node.NoSuccessor; why != "" {
		c.report(problem(findings.Warning, "AttachPodOutdated", "The new pod cask-attach has not started, so a retired one attaches volumes, with its earlier image and settings.",
			fmt.Sprintf("do not delete the retired pod; `kubectl -n %s describe daemonsets,pods -l app.kubernetes.io/component=cask-attach` shows why", c.state.Namespace)), why)
	}
}

func explainFailure(cause Cause) findings.Problem {
	switch cause {
	case ImagePull:
		return problem(findings.Error, "ImagePull", "These nodes cannot get the image cask-csi, so Cask cannot start there. Nothing else was checked on them.",
			"correct the image's name, push it or load it on the nodes, or pass --image-pull-secret")
	case Crashed:
		return problem(findings.NotChecked, "Probe", "The probe has failed on these nodes.", "follow the message. Images up to v0.2.0 have no probe: pass --image with a newer cask-csi")
	case OutOfTime:
		return problem(findings.NotChecked, "Probe", "The command ended before these nodes were probed.", "raise --timeout or --parallel, or choose fewer nodes with --selector")
	default:
		return problem(findings.NotChecked, "Probe", "The probe did not run on these nodes.", "remove the cause that is named, or raise --node-timeout")
	}
}

// maxClockError is far above what NTP leaves, and below the default grace of a failed node.
const maxClockError = 5 * time.Second

// checkClock reports only an error that the delays of the probe cannot explain.
func (c nodeCheck) checkClock() {
	wrong := problem(findings.Warning, "Clock", "The clock differs from the API server's. An operator on such a node starts schedules and replacements early or late.",
		"synchronize the clocks with NTP")
	if ahead := c.node.Facts.Time.Sub(c.node.Latest); ahead > maxClockError {
		c.report(wrong, fmt.Sprintf("at least %s ahead", ahead.Truncate(time.Second)))
	}
	if behind := c.node.Earliest.Sub(c.node.Facts.Time); behind > maxClockError {
		c.report(wrong, fmt.Sprintf("at least %s behind", behind.Truncate(time.Second)))
	}
}
