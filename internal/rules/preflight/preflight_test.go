package preflight

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/findings"
	"github.com/cask-storage/cask/internal/sys/repotest"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// healthy is an installation on nodes n0, n1 and so on, which lack only the kernel path.
func healthy(nodes int) *State {
	s := &State{Version: "v1.34.3", Namespace: "cask-system", Installed: true, PodSecurity: "privileged",
		Settings: Settings{KubeletDir: "/var/lib/kubelet", AttachPath: PathAuto},
		Pools:    []v1alpha1.StoragePool{{ObjectMeta: metav1.ObjectMeta{Name: "default"}, Spec: v1alpha1.StoragePoolSpec{Directory: "/pool"}}},
		Classes:  []storagev1.StorageClass{{ObjectMeta: metav1.ObjectMeta{Name: "cask"}, Parameters: map[string]string{}}}}
	for i := range nodes {
		name := fmt.Sprint("n", i)
		s.Pools[0].Status.Nodes = append(s.Pools[0].Status.Nodes, v1alpha1.PoolNode{Name: name, Ready: true})
		s.Nodes = append(s.Nodes, Node{Name: name, Ready: true, Labels: map[string]string{"name": name},
			Info: corev1.NodeSystemInfo{OperatingSystem: "linux", Architecture: "amd64"}, Earliest: noon, Latest: noon.Add(30 * time.Second),
			Facts: &Facts{Time: noon, Kernel: "6.1.0-18-amd64", FabricsError: "no such file", NVMeTCP: No, NVMeAuth: No, Ext4: Yes, XFS: Yes,
				Kubelet:     Kubelet{Process: "kubelet", Dir: "/var/lib/kubelet", ExpectedLeadsHere: true, Shared: true},
				Directories: []Directory{{Path: "/pool", FileSystem: "ext4", Capacity: 100 << 30, Free: 50 << 30}}}})
	}
	return s
}

// subject is what a case changes: the state, its first node, and that node's facts and pool directory.
type subject struct {
	*State
	node *Node
	*Facts
	dir    *Directory
	pool   *v1alpha1.StoragePool
	params map[string]string
}

func (s subject) uninstall() {
	s.Installed, s.NoPools, s.Pools, s.Classes = false, true, nil, nil
	s.Settings.PoolDirectory, s.Settings.Replicas = "/pool", 3
}

func (s subject) useKernel() {
	s.Settings.AttachPath = PathKernel
	for _, n := range s.Nodes {
		n.Facts.FabricsError, n.Facts.NVMeTCP, n.Facts.NVMeAuth = "", Yes, Yes
	}
}

func (s subject) fail(c Cause) { s.node.Facts, s.node.Failure = nil, &Failure{c, "because"} }

// closeNode taints the first node, and sets its report. The other two nodes suffice for the class.
func (s subject) closeNode(report v1alpha1.PoolNode) {
	s.pool.Status.Closed = []v1alpha1.ClosedNode{{Name: "n0", Reason: v1alpha1.ClosedTainted}}
	s.pool.Status.Nodes[0], s.params["replicas"] = report, "2"
}

func taint(key string) []corev1.Taint {
	return []corev1.Taint{{Key: key, Effect: corev1.TaintEffectNoSchedule}}
}

var cases = []struct {
	name   string
	change func(s subject)
	want   string // severity, check and objects of each finding
	says   string // a part of their texts
}{
	{"installed", func(subject) {}, "", ""},
	{"not installed", subject.uninstall, "", ""},

	{"Kubernetes 1.29", func(s subject) { s.Version = "v1.29.9-eks-1" }, "Error KubernetesVersion", "1.30"},
	{"Kubernetes 1.30", func(s subject) { s.Version = "v1.30.0-gke.1" }, "Warning KubernetesVersion", "VolumeAttributesClasses"},
	{"k3s version", func(s subject) { s.Version = "v1.34.0+k3s1" }, "", ""},
	{"no version", func(s subject) { s.Version = "x" }, "NotChecked KubernetesVersion", `"x"`},
	{"baseline", func(s subject) { s.PodSecurity = "baseline" }, "Error PodSecurity", "kubectl label namespace cask-system"},
	{"no label", func(s subject) { s.PodSecurity = "" }, "", ""},
	{"baseline by default", func(s subject) { s.NoProbes = &Failure{Refused, `violates PodSecurity "baseline:latest"`} }, "Error PodSecurity; NotChecked Probe", ""},
	{"webhook", func(s subject) { s.NoProbes = &Failure{Refused, "denied by policy"} }, "NotChecked Probe", "denied by policy"},
	{"no image", func(s subject) { s.NoProbes = &Failure{Cause: NoImage} }, "NotChecked Probe", "--image"},
	{"no pods", func(s subject) { s.NoProbes = &Failure{NoRights, "create pods"} }, "NotChecked Probe", "may not create pods"},
	{"OpenShift by manifest", func(s subject) { s.OpenShift = true }, "Error OpenShift", "spc_t"},
	{"OpenShift by Helm", func(s subject) { s.OpenShift, s.Settings.SELinuxType = true, "spc_t" }, "", ""},
	{"OpenShift before", func(s subject) { s.uninstall(); s.OpenShift, s.Settings.SELinuxType = true, "spc_t" }, "Warning OpenShift", "manifest"},
	{"no snapshots", func(s subject) { s.NoSnapshots = true }, "Warning SnapshotCRDs", "snapshotController.enabled"},
	{"Cilium", func(s subject) { s.CiliumBlocks = true }, "Error Cilium", "networkPolicy.cilium"},
	{"rights", func(s subject) { s.Denied = []string{"a", "b"} }, "Warning Rights a b", ""},
	{"operator down", func(s subject) { s.Unavailable = []string{"cask-operator"} }, "Error ControllerDown cask-operator", ""},
	{"no pool", func(s subject) { s.uninstall(); s.Installed = true }, "Warning NoStoragePool", ""},
	{"nodes unread", func(s subject) { s.uninstall(); s.Nodes, s.Unread = nil, []findings.Object{{Name: "nodes"}} }, "NotChecked Unread nodes", ""},
	{"pools unread", func(s subject) { s.Pools, s.params["replicas"] = nil, "5" }, "", ""},

	{"wrong class", func(s subject) { s.params["replicaz"] = "3" }, "Error StorageClass cask", "replicaz"},
	{"btrfs", func(s subject) { s.params["csi.storage.k8s.io/fstype"] = "btrfs" }, "Error StorageClass cask", "use ext4 or xfs"},
	{"XFS", func(s subject) { s.params["fsType"] = "XFS" }, "Error StorageClass cask", `"XFS"`},
	{"four replicas", func(s subject) { s.params["replicas"] = "4" }, "Error TooFewNodes cask", "replicas: 4, nodes that can take one: 3"},
	{"other pool", func(s subject) { s.params["pool"] = "fast" }, "Error TooFewNodes cask", "take one: 0"},
	{"pool selector", func(s subject) { s.params["poolSelector"] = "tier=fast" }, "Error TooFewNodes cask", "take one: 0"},
	{"tainted", func(s subject) { s.pool.Status.Closed = []v1alpha1.ClosedNode{{Name: "n0", Reason: "Tainted"}} }, "Error TooFewNodes cask", ""},
	{"cordoned", func(s subject) { s.pool.Status.Closed = []v1alpha1.ClosedNode{{Name: "n0", Reason: "Cordoned"}} }, "", ""},
	{"evacuated", func(s subject) { s.pool.Spec.Evacuate = &[]string{"n0"} }, "Error TooFewNodes cask", ""},
	{"control plane", func(s subject) { s.uninstall(); s.node.Taints = taint("node-role.kubernetes.io/control-plane") }, "Error TooFewNodes (planned)", ""},
	{"cordoned before", func(s subject) { s.uninstall(); s.node.Taints = taint(corev1.TaintNodeUnschedulable) }, "", ""},
	{"skipped nodes count", func(s subject) { s.uninstall(); s.node.Skipped, s.FuseError = true, "x" }, "", ""},

	{"Windows", func(s subject) { s.uninstall(); s.node.Info.OperatingSystem = "windows" }, "Error TooFewNodes (planned); Warning OperatingSystem n0", ""},
	{"Fargate", func(s subject) { s.node.Labels["eks.amazonaws.com/compute-type"] = "fargate" }, "Warning Fargate n0", ""},
	{"s390x", func(s subject) { s.node.Info.Architecture = "s390x" }, "Error Architecture n0", "s390x"},
	{"arm64", func(s subject) { s.node.Info.Architecture, s.LoopError = "arm64", "x" }, "Error Loop n0; Warning Architecture n0", ""},
	{"not ready", func(s subject) { s.node.Ready, s.node.DownPods = false, map[string]string{"a": "b"} }, "NotChecked NodeNotReady n0", ""},
	{"pod down", func(s subject) { s.node.DownPods = map[string]string{"cask-attach": "Pending"} }, "Error NodePodDown n0", "cask-attach"},
	{"no successor", func(s subject) { s.node.NoSuccessor = "ImagePullBackOff" }, "Warning AttachPodOutdated n0", "ImagePullBackOff"},
	{"pull", func(s subject) { s.fail(ImagePull) }, "Error ImagePull n0", "because"},
	{"old image", func(s subject) { s.fail(Crashed) }, "NotChecked Probe n0", "v0.2.0"},
	{"slow node", func(s subject) { s.fail(DidNotStart) }, "NotChecked Probe n0", "--node-timeout"},
	{"slow command", func(s subject) { s.fail(OutOfTime) }, "NotChecked Probe n0", "--parallel"},

	{"no fuse", func(s subject) { s.FuseError = "no such device" }, "Error FUSE n0", "modprobe fuse"},
	{"no loop", func(s subject) { s.LoopError = "no such device" }, "Error Loop n0", "modprobe loop"},
	{"Linux 5.4", func(s subject) { s.Kernel = "5.4.0-100-generic" }, "Error KernelVersion n0", "5.8"},
	{"Linux 5.10", func(s subject) { s.Kernel = "5.10.0" }, "", ""},
	{"backports", func(s subject) { s.Kernel = "4.18.0-553.el8_10.x86_64" }, "NotChecked KernelVersion n0", ""},
	{"kernel path needs no fuse", func(s subject) { s.useKernel(); s.FuseError = "x" }, "", ""},
	{"iSCSI needs fuse", func(s subject) { s.useKernel(); s.FuseError, s.params["frontend"] = "x", "iscsi" }, "Error FUSE n0", ""},
	{"no fabrics", func(s subject) { s.useKernel(); s.FabricsError = "x" }, "Error NVMeTCP n0", "modprobe nvme-tcp"},
	{"only RDMA", func(s subject) { s.useKernel(); s.NVMeTCP = No }, "Error NVMeTCP n0", ""},
	{"perhaps only RDMA", func(s subject) { s.useKernel(); s.NVMeTCP = Unknown }, "NotChecked NVMeTCP n0", ""},
	{"no authentication", func(s subject) { s.useKernel(); s.NVMeAuth = No }, "Error NVMeAuthentication n0", "attach.path=auto"},
	{"no config", func(s subject) { s.useKernel(); s.NVMeAuth = Unknown }, "NotChecked NVMeAuthentication n0", ""},
	{"no keys", func(s subject) { s.useKernel(); s.NVMeAuth, s.params["authentication"] = No, "none" }, "", ""},
	{"no ext4", func(s subject) { s.Ext4 = No }, "Error FileSystem n0", "ext4"},
	{"perhaps no ext4", func(s subject) { s.Ext4, s.XFS = Unknown, Unknown }, "NotChecked FileSystem n0", "ext4"},
	{"no xfs", func(s subject) { s.XFS = No }, "Warning FileSystem n0", "ReadWriteMany"},
	{"no xfs for a class", func(s subject) { s.XFS, s.params["csi.storage.k8s.io/fstype"] = No, "xfs" }, "Error FileSystem n0", "xfs"},
	{"lvm2", func(s subject) { s.LVMActivates = true }, "Warning LVM n0", "global_filter"},
	{"multipathd and loop", func(s subject) { s.Multipathd = true }, "", ""},
	{"multipathd and NVMe", func(s subject) { s.Multipathd, s.FabricsError = true, "" }, "Warning Multipath n0", ""},
	{"multipathd and user space", func(s subject) { s.Multipathd, s.FabricsError, s.Settings.AttachPath = true, "", PathUser }, "", ""},

	{"k0s", func(s subject) { s.Kubelet.Dir = "/var/lib/k0s/kubelet" }, "Error KubeletDirectory n0", "kubeletDir=/var/lib/k0s/kubelet"},
	{"k3s elsewhere", func(s subject) { s.Kubelet = Kubelet{"k3s-agent", "/data", true, false, true} }, "Error KubeletDirectory n0", ""},
	{"k3s with a link", func(s subject) { s.Kubelet = Kubelet{"k3s-agent", "/data", true, true, true} }, "Warning KubeletDirectory n0", ""},
	{"MicroK8s with a link", func(s subject) { s.Kubelet = Kubelet{"kubelite", "/var/snap", true, true, true} }, "Error KubeletDirectory n0", ""},
	{"no kubelet", func(s subject) { s.Kubelet = Kubelet{} }, "NotChecked KubeletDirectory n0; NotChecked PoolHidden n0", ""},
	{"private mount", func(s subject) { s.Kubelet.Shared = false }, "Error MountPropagation n0", "--make-rshared"},

	{"SELinux", func(s subject) { s.SELinuxEnforcing, s.SELinuxConfines = true, true }, "Error SELinux n0", "spc_t"},
	{"SELinux without confinement", func(s subject) { s.SELinuxEnforcing = true }, "Warning SELinux n0", ""},
	{"SELinux with a type", func(s subject) { s.SELinuxEnforcing, s.Settings.SELinuxType = true, "spc_t" }, "", ""},
	{"Bottlerocket", func(s subject) { s.SELinuxEnforcing, s.node.Info.OSImage = true, "Bottlerocket OS 1.20" }, "", ""},
	{"not in the pool", func(s subject) {
		s.SELinuxEnforcing, s.dir.ReadOnly = true, true
		s.pool.Spec.NodeSelector = &metav1.LabelSelector{MatchLabels: map[string]string{"name": "n1"}}
	}, "", ""},
	{"pool not ready", func(s subject) { s.pool.Status.Nodes[0] = v1alpha1.PoolNode{Name: "n0", Reason: "NoDisks"} }, "Error PoolNotReady n0", "NoDisks"},
	{"pool silent", func(s subject) { s.pool.Status.Nodes[0].Name = "gone" }, "Error PoolNotReady n0", "not reported"},
	{"control plane without a disk", func(s subject) { s.closeNode(v1alpha1.PoolNode{Name: "n0", Reason: "NoDisks"}); s.dir.ReadOnly = true },
		"Warning PoolDirectory n0; Warning PoolNotReady n0", "taints"},
	{"control plane before", func(s subject) {
		s.uninstall()
		s.Settings.Replicas, s.node.Taints, s.dir.ReadOnly = 2, taint("node-role.kubernetes.io/control-plane"), true
	}, "Warning PoolDirectory n0", "taints"},
	{"tainted with replicas", func(s subject) {
		s.closeNode(v1alpha1.PoolNode{Name: "n0", Ready: true, PoolID: "id", Extents: 1})
		s.dir.Free = 0
	}, "Error PoolSpace n0", ""},
	{"tainted, perhaps with replicas", func(s subject) { s.closeNode(v1alpha1.PoolNode{Name: "n0", PoolID: "id"}) }, "Error PoolNotReady n0", ""},
	{"a file", func(s subject) { *s.dir = Directory{Path: "/pool", Error: "not a directory"} }, "Error PoolDirectory n0", "not a directory"},
	{"facts of another path", func(s subject) { s.dir.Path = "/other" }, "NotChecked PoolDirectory n0", "/pool"},
	{"read-only", func(s subject) { s.dir.ReadOnly = true }, "Error PoolDirectory n0", "read-only"},
	{"Talos", func(s subject) { s.uninstall(); s.dir.Hidden = true }, "Error PoolHidden n0", "/var/mnt"},
	{"planned twice", func(s subject) { s.Settings.PoolDirectory, s.dir.Hidden = "/pool", true }, "Error PoolHidden n0", ""},
	{"tmpfs", func(s subject) { s.dir.FileSystem = "tmpfs" }, "Error PoolInMemory n0", ""},
	{"disks", func(s subject) { s.pool.Spec.Devices, s.dir.Free, s.dir.Hidden = &v1alpha1.PoolDevices{}, 0, true }, "Error PoolHidden n0", ""},
	{"NFS", func(s subject) { s.dir.FileSystem = "nfs4" }, "Warning PoolOnNetwork n0", ""},
	{"full", func(s subject) { s.dir.Free = 0 }, "Error PoolSpace n0", "0.0 of 100.0 GiB"},
	{"at the reserve", func(s subject) { s.dir.Free = 10 << 30 }, "Warning PoolSpace n0", "10%"},
	{"root disk", func(s subject) { s.dir.WithKubelet = true }, "Warning SharedFileSystem n0", "20"},
	{"root disk with reserve", func(s subject) { s.dir.WithKubelet, s.pool.Spec.ReservePercent = true, ptr.To[int32](20) }, "", ""},

	{"slow pull is no clock error", func(s subject) { s.Time = noon.Add(35 * time.Second) }, "", ""},
	{"clock ahead", func(s subject) { s.Time = noon.Add(90 * time.Second) }, "Warning Clock n0", "1m0s ahead"},
	{"clock behind", func(s subject) { s.Time = noon.Add(-6 * time.Second) }, "Warning Clock n0", "6s behind"},
}

func check(s *State) []findings.Finding {
	var found findings.Set
	Check(s, &found)
	return found.Sorted()
}

func TestRules(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(repotest.FindRoot(), "docs", "preflight.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := healthy(3)
			n := &s.Nodes[0]
			c.change(subject{s, n, n.Facts, &n.Facts.Directories[0], &s.Pools[0], s.Classes[0].Parameters})
			found := check(s)
			var got []string
			for _, f := range found {
				line := string(f.Severity) + " " + f.Check
				for _, o := range f.Objects {
					line += " " + o.Name
				}
				got = append(got, line)
				if !strings.Contains(string(page), "`"+f.Check+"`") {
					t.Errorf("docs/preflight.md does not name `%s`", f.Check)
				}
			}
			if strings.Join(got, "; ") != c.want || !strings.Contains(fmt.Sprint(found), c.says) {
				t.Errorf("got %v\nwant %s, with %q", found, c.want, c.says)
			}
		})
	}
}

// Nodes whose details differ still share one finding.
func TestFindingsAreGrouped(t *testing.T) {
	s := healthy(1000)
	for i, n := range s.Nodes {
		n.Facts.FuseError, n.Facts.Kernel = fmt.Sprint("error ", i), fmt.Sprint("5.4.", i)
		n.Facts.Directories[0].Free, n.Facts.Time = int64(i+100)<<20, noon.Add(-time.Duration(i+1)*time.Minute)
	}
	found := check(s)
	if len(found) != 4 {
		t.Fatalf("%d findings, want 4", len(found))
	}
	for _, f := range found {
		if len(f.Objects) != 1000 {
			t.Errorf("%s has %d nodes", f.Check, len(f.Objects))
		}
	}
}
