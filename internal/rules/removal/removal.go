// Package removal decides what an uninstall of Cask would stop, leave or delete. Pure.
package removal

import (
	"fmt"
	"strings"

	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/internal/rules/findings"
)

// State is what a cluster has of Cask. What could not be read is in Unread, and leads to no other finding.
type State struct {
	Namespace   string
	Installed   bool
	Uninstalled bool   // the operator is known to be absent
	HelmRelease string // empty if Helm has not installed Cask
	// Unprotected says that nothing keeps the CRDs, and so the Volumes, when Cask is uninstalled.
	Unprotected        bool
	SnapshotController bool // the cluster's snapshot controller came with Cask

	Volumes []Volume
	Pools   []Pool
	// RetiredPods are outdated attach pods. Each owns its DaemonSet, so no deletion of Cask's objects reaches them.
	RetiredPods []findings.Object
	// Names of objects.
	Snapshots, Policies, StorageClasses, SnapshotClasses, CRDs, DrainGuards []string
	Backups, BackupStores                                                   []string
	// ShareDisks are the PersistentVolumes of shares whose Volumes are gone. The others go with their Volumes.
	ShareDisks []string
	// AdmissionPolicies are those that confine Cask's accounts, if an uninstall would not remove them.
	AdmissionPolicies []string

	Unread []findings.Object
}

// Volume is a Volume with its users.
type Volume struct {
	Name     string
	InUse    bool
	InBin    bool
	Open     bool     // it is a share for machines outside the cluster
	Nodes    []string // that have it attached, or mount its share
	Claim    string   // namespace/name; empty if no claim is bound
	Retained bool     // its PersistentVolume has the reclaim policy Retain
	Pods     []string // that use the claim
}

// Pool is a StoragePool.
type Pool struct {
	Name, Directory string
	Nodes           int
	Disks           bool
}

// Check adds the findings to a set. An error is something to remove before the uninstall.
func Check(s *State, found *findings.Set) {
	found.AddUnread(s.Unread)
	if s.Unprotected && len(s.Volumes) > 0 {
		found.Add(explainUnprotected(s))
	}
	for _, v := range s.Volumes {
		found.Add(explainVolume(s, v), findings.Object{Name: v.Name, Detail: describeUsers(v)})
	}
	for _, p := range s.Pools {
		checkPool(p, found)
	}
	for _, l := range listLeftovers(s) {
		found.AddNames(l.problem, l.names)
	}
	if len(s.RetiredPods) > 0 {
		found.Add(findings.Problem{Severity: findings.Warning, Check: "AttachPodLeft", Kind: "Pod",
			What:   "These retired attach pods are privileged, and belong to no release or manifest. They would keep running as long as their namespace exists.",
			Remedy: fmt.Sprintf("`kubectl delete pods --all-namespaces -l %s`, only when no Volume is left", attachments.LabelRetired)}, s.RetiredPods...)
	}
	if s.SnapshotController {
		found.Add(findings.Problem{Severity: findings.Warning, Check: "SnapshotController",
			What:   fmt.Sprintf("The snapshot controller in %s came with Cask. Without it, no CSI driver can take or delete snapshots.", s.Namespace),
			Remedy: "if other drivers need one, install it again after the uninstall"})
	}
}

func explainUnprotected(s *State) findings.Problem {
	p := findings.Problem{Severity: findings.Error, Check: "Unprotected",
		What:   "Deleting the manifest would delete the CRDs with all Volumes, and the namespace with their keys: the admission policies that refuse this are missing.",
		Remedy: "delete the volumes first, or apply cask-operator.yaml again, which has these policies"}
	if s.Uninstalled {
		p.Remedy = "do not delete it again; apply cask-operator.yaml, which has these policies"
	}
	if s.HelmRelease != "" {
		p.What = "`helm uninstall` would delete the CRDs, and with them all Volumes and StoragePools."
		p.Remedy = "delete the volumes first, or upgrade the release with crds.keep=true"
	}
	return p
}

func explainVolume(s *State, v Volume) findings.Problem {
	p := findings.Problem{Severity: findings.Error, Kind: "Volume"}
	switch {
	case v.InUse:
		p.Check, p.What = "VolumeInUse", "These volumes are in use. After an uninstall they do not recover from failures, and those attached in user space fail within 10 minutes."
		p.Remedy = "back up the data, stop the pods, and delete their claims"
	case v.InBin && v.Claim == "":
		p.Check, p.What = "VolumeInRecycleBin", "These volumes are in the recycle bin. They would keep their data on the nodes, because nothing would purge them."
		p.Remedy = "`kubectl cask purge --all` while Cask runs"
	case v.Claim != "" || findings.HasName(s.Unread, "persistentvolumes"):
		p.Check, p.What = "VolumeLeft", "These volumes would keep their data on the nodes, but no pod could mount them, and deleting their claims would free nothing."
		p.Remedy = "back up the data, and delete the claims while Cask runs"
	default:
		p.Check, p.What = "VolumeUnclaimed", "These volumes have no claim. They would keep their data on the nodes."
		p.Remedy = "delete their PersistentVolumes, snapshots and Volumes while Cask runs; `kubectl cask explain VOLUME` shows what keeps one"
	}
	return p
}

func describeUsers(v Volume) string {
	var parts []string
	if v.Claim != "" {
		parts = append(parts, "claim "+v.Claim)
	}
	if len(v.Pods) > 0 {
		parts = append(parts, "used by "+strings.Join(v.Pods, ", "))
	}
	if len(v.Nodes) > 0 {
		parts = append(parts, "attached to "+strings.Join(v.Nodes, ", "))
	}
	if v.Open {
		parts = append(parts, "a share that machines outside the cluster may have mounted")
	}
	if v.Retained {
		parts = append(parts, "reclaim policy Retain, so delete the PersistentVolume and the Volume too")
	}
	return strings.Join(parts, "; ")
}

func checkPool(p Pool, found *findings.Set) {
	found.Add(findings.Problem{Severity: findings.Error, Check: "PoolLeft", Kind: "StoragePool",
		What:   "These StoragePools would stay with their IO containers. Without the operator, their deletion does not finish.",
		Remedy: "`kubectl delete storagepools --all`, when no Volume is left"}, findings.Object{Name: p.Name})
	place := p.Directory
	if p.Disks {
		place += " and the pool's disks"
	}
	found.Add(findings.Problem{Severity: findings.Warning, Check: "DirectoryLeft", Kind: "StoragePool",
		What:   "The directories and disks of pools keep their content, also after the pool is deleted.",
		Remedy: "erase them on each node after the uninstall"}, findings.Object{Name: p.Name, Detail: fmt.Sprintf("%s, nodes: %d", place, p.Nodes)})
}

// leftover is a problem that all objects of a kind have.
type leftover struct {
	problem findings.Problem
	names   []string
}

func listLeftovers(s *State) []leftover {
	stay := func(kind, what, remedy string) findings.Problem {
		return findings.Problem{Severity: findings.Warning, Check: "ObjectLeft", Kind: kind, What: what, Remedy: remedy}
	}
	all := []leftover{
		{findings.Problem{Severity: findings.Error, Check: "SnapshotLeft", Kind: "Snapshot",
			What:   "These snapshots could be neither restored nor deleted. They also keep their volumes.",
			Remedy: "delete their VolumeSnapshots while Cask runs; `kubectl cask snapshots` lists them"}, s.Snapshots},
		{findings.Problem{Severity: findings.Warning, Check: "BackupLeft", Kind: "Backup",
			What:   "These backups would stay in their buckets, where nothing verifies or expires them, or renews their locks. Without the operator, the deletion of their objects does not finish.",
			Remedy: "to keep the data, delete the BackupStores and then the Backups while Cask runs; to delete it, delete the VolumeSnapshots and wait until the Backups are gone"}, s.Backups},
		{stay("BackupStore", "These BackupStores would stay. Their Secrets go with Cask's namespace: keep a copy of the private key.", "`kubectl delete backupstore NAME`, which deletes nothing in the bucket"), s.BackupStores},
		{findings.Problem{Severity: findings.Warning, Check: "ScheduleStops", Kind: "ProtectionPolicy",
			What: "These ProtectionPolicies would take no more snapshots.", Remedy: "delete them first, so that they create no new ones"}, s.Policies},
		{findings.Problem{Severity: findings.Warning, Check: "DrainBlocked", Kind: "PodDisruptionBudget",
			What:   "These drain guards would stay, and a drain of their nodes would wait until Cask is installed again.",
			Remedy: "delete the volumes first; their guards go with them"}, s.DrainGuards},
		{stay("PersistentVolume", "These PersistentVolumes were those of shares' pods, and would stay. Their Volumes are gone.",
			"if `kubectl cask recover` finds nothing that you need, delete them with their claims"), s.ShareDisks},
		{stay("StorageClass", "These StorageClasses can outlast Cask. New claims of them would stay Pending.", "`kubectl delete storageclass NAME`"), s.StorageClasses},
		{stay("VolumeSnapshotClass", "These VolumeSnapshotClasses would stay.", "`kubectl delete volumesnapshotclass NAME`"), s.SnapshotClasses},
		{stay("ValidatingAdmissionPolicy", "These admission policies would stay with their bindings, and a later `helm install` could fail on them.",
			"`kubectl delete validatingadmissionpolicies,validatingadmissionpolicybindings -l app.kubernetes.io/component=cask-confine` after the uninstall"), s.AdmissionPolicies},
	}
	helmKeepsCRDs := s.HelmRelease != "" && !s.Unprotected
	if helmKeepsCRDs || s.Uninstalled {
		all = append(all, leftover{stay("CustomResourceDefinition", "These CRDs would stay.", "`kubectl delete crd NAME`, only when no Volume is left"), s.CRDs})
	}
	return all
}

// Command returns the command that removes the installation.
func Command(s *State) string {
	if s.HelmRelease != "" {
		return fmt.Sprintf("helm uninstall %s --namespace %s", s.HelmRelease, s.Namespace)
	}
	return "kubectl delete -f cask-operator.yaml --ignore-not-found"
}
