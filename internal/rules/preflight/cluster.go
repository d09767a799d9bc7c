package preflight

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/cask-storage/cask/internal/rules/findings"
)

func problem(s findings.Severity, check, what, remedy string) findings.Problem {
	return findings.Problem{Severity: s, Check: check, What: what, Remedy: remedy}
}

// problemOf is a problem of objects of a kind.
func problemOf(kind string, p findings.Problem) findings.Problem {
	p.Kind = kind
	return p
}

func checkVersion(s *State, found *findings.Set) {
	v, err := version.ParseGeneric(s.Version)
	switch {
	case err != nil:
		found.Add(problem(findings.NotChecked, "KubernetesVersion", fmt.Sprintf("The API server reports the version %q.", s.Version),
			"make sure that it is Kubernetes 1.30 or newer"))
	case v.LessThan(version.MajorMinor(1, 30)):
		found.Add(problem(findings.Error, "KubernetesVersion", fmt.Sprintf("Kubernetes %s is too old for Cask.", s.Version),
			"upgrade to 1.30 or newer"))
	case v.LessThan(version.MajorMinor(1, 34)):
		found.Add(problem(findings.Warning, "KubernetesVersion", fmt.Sprintf("With Kubernetes %s, VolumeAttributesClasses cannot change the settings of a volume.", s.Version),
			"upgrade to 1.34 or newer if you need them"))
	}
}

const seLinuxRemedy = "set seLinuxType=spc_t in the chart, or add --pool-selinux-type=spc_t to the operator's arguments"

func checkPlatform(s *State, found *findings.Set) {
	if s.PodSecurity != "" && s.PodSecurity != "privileged" {
		found.Add(podSecurityProblem(s))
	}
	switch {
	case s.OpenShift && s.Settings.SELinuxType == "":
		found.Add(problem(findings.Error, "OpenShift", "OpenShift enforces SELinux, and Cask has no SELinux type, so no pool becomes ready.", seLinuxRemedy))
	case s.OpenShift && !s.Installed:
		found.Add(problem(findings.Warning, "OpenShift", "OpenShift needs an SELinux type, which `helm install` sets, but the manifest and `helm template` do not.",
			"use `helm install`, or "+seLinuxRemedy))
	}
	if s.NoSnapshots {
		found.Add(problem(findings.Warning, "SnapshotCRDs", "The cluster has no VolumeSnapshot API, so it cannot take snapshots.",
			"set snapshotController.enabled=true in the chart, or apply cask-snapshot-controller.yaml"))
	}
	if s.CiliumBlocks {
		found.Add(problem(findings.Error, "Cilium", "The NetworkPolicy cask-targets admits nodes by an ipBlock, which Cilium does not apply to nodes. A volume hangs when its target is on another node.",
			"set networkPolicy.cilium=true in the chart, or policyCIDRMatchMode=nodes in Cilium's"))
	}
}

func podSecurityProblem(s *State) findings.Problem {
	return problem(findings.Error, "PodSecurity", fmt.Sprintf("Pod Security refuses privileged pods in the namespace %s, so no volume can be mounted.", s.Namespace),
		fmt.Sprintf("`kubectl label namespace %s pod-security.kubernetes.io/enforce=privileged --overwrite`", s.Namespace))
}

func checkInstallation(s *State, found *findings.Set) {
	found.AddNames(problemOf("Right", problem(findings.Warning, "Rights", "You lack rights that an installation needs.",
		"install Cask as a cluster administrator")), s.Denied)
	found.AddNames(problemOf("Deployment", problem(findings.Error, "ControllerDown", "Cask has no available pod of these Deployments, so volumes cannot be created or attached.",
		fmt.Sprintf("`kubectl -n %s describe deployments,pods` shows why", s.Namespace))), s.Unavailable)
	if s.Installed && s.NoPools {
		found.Add(problem(findings.Warning, "NoStoragePool", "There is no StoragePool yet, so claims stay Pending.",
			"create one, or set storagePool.directory in the chart"))
	}
}

// checkNoProbes says why no node was probed.
func checkNoProbes(s *State, found *findings.Set) {
	if s.NoProbes == nil {
		return
	}
	const unchecked = "The devices, kernels and directories of the nodes were not checked: "
	switch f := s.NoProbes; f.Cause {
	case NoImage:
		found.Add(problem(findings.NotChecked, "Probe", unchecked+"no installation names the image for the probe.",
			"pass --image with the image cask-csi that you will install"))
	case NoRights:
		found.Add(problem(findings.NotChecked, "Probe", unchecked+"you may not "+f.Detail+".",
			"run the command as a user who may, such as a cluster administrator"))
	default:
		// The API server gives no other sign of which admission plugin has refused.
		if strings.Contains(f.Detail, "violates PodSecurity") {
			found.Add(podSecurityProblem(s))
		}
		found.Add(problem(findings.NotChecked, "Probe", unchecked+"the API server refuses the probe: "+f.Detail,
			"allow privileged pods with hostPID and hostNetwork in Cask's namespace"))
	}
}
