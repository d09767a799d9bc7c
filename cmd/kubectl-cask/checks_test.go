//go:build !without_kubernetes

package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/findings"
	"github.com/cask-storage/cask/internal/sys/waittest"
)

func TestChecksRefuseBadInput(t *testing.T) {
	for args, want := range map[string]string{
		"uninstall":                                "kubectl delete storagepools --all",
		"uninstall --check now":                    "unknown command",
		"uninstall --check -o yaml":                "use text or json",
		"uninstall --check":                        "no cluster to ask",
		"preflight --timeout 0s":                   "--timeout is 0s",
		"preflight --node-timeout -1s":             "--node-timeout is -1s",
		"preflight --parallel 0":                   "--parallel is 0",
		"preflight --replicas -1":                  "--replicas is -1",
		"preflight --replicas 8":                   "from 1 to 7",
		"preflight --system-namespace=":            "--system-namespace is",
		"uninstall --check --system-namespace a/b": "--system-namespace is",
		"preflight --attach-path nbd":              "use auto, kernel or user-space",
		"preflight --pool-directory pool":          "--pool-directory is",
		"preflight --kubelet-dir /var/../x":        "--kubelet-dir is",
		"preflight -l a=(":                         "--selector is",
	} {
		runPlugin(t.Context(), filepath.Join(t.TempDir(), "none"), args).expect(t, 1, want)
	}
}

func writeKubeconfig(t *testing.T, address net.Addr) string {
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, os.WriteFile(kubeconfig, fmt.Appendf(nil, `{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: "http://%s"}}]}`, address), 0o600))
	return kubeconfig
}

func TestChecksEndWhenTheServerIsSilent(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	runPlugin(t.Context(), writeKubeconfig(t, l.Addr()), "preflight --timeout 100ms").expect(t, 1, l.Addr().String(), "raise --timeout")
}

func TestChecksEndDuringDiscovery(t *testing.T) {
	for _, command := range []string{"preflight", "uninstall --check"} {
		ctx, interrupt := context.WithCancel(t.Context())
		var waited atomic.Bool
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/version" {
				fmt.Fprint(w, `{"gitVersion": "v1.34.3"}`)
				return
			}
			interrupt()
			if waited.Load() {
				return
			}
			select {
			case <-r.Context().Done():
			case <-time.After(20 * time.Second):
				waited.Store(true)
			}
		}))
		runPlugin(ctx, writeKubeconfig(t, server.Listener.Addr()), command).expect(t, 1, "read the cluster")
		server.Close()
		interrupt()
		if waited.Load() {
			t.Errorf("%s waited for the server after Ctrl-C", command)
		}
	}
}

// TestChecks follows one cluster from before the installation to its uninstall, so the order matters.
func TestChecks(t *testing.T) {
	s := startServer(t)
	for _, name := range strings.Fields("good-1 good-2 nofuse-1 nofuse-2 nopull old garbage full silent") {
		must(t, s.addNode(t.Context(), name))
	}
	s.kubectl(t, "", "taint nodes old garbage full dedicated:NoSchedule")
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"before the installation", s.testBefore},
		{"nodes that fail", s.testFailingNodes},
		{"interrupted", s.testInterrupted},
		{"terminal closed", s.testHangUp},
		{"without rights", s.testWithoutRights},
		{"Pod Security", s.testPodSecurity},
		{"installed", s.testInstalled},
		{"Cilium and OpenShift", s.testPlatforms},
		{"retired attach pod", s.testRetiredPod},
		{"uninstall", s.testUninstall},
		{"manifest deleted once", s.testDeletedOnce},
	} {
		t.Run(step.name, func(t *testing.T) {
			step.run(t)
			s.expectNoProbes(t)
		})
	}
}

func (s *server) run(t *testing.T, args string) result { return runPlugin(t.Context(), s.admin, args) }

func (s *server) testBefore(t *testing.T) {
	s.run(t, "preflight").expect(t, 2, "No installation of Cask was found", "pass --image", "(SnapshotCRDs)", "!(Rights)", "!  OK ")
	s.run(t, "preflight --replicas 7").expect(t, 1, "replicas: 7, nodes that can take one: 6")
	s.run(t, "preflight --image csi:1 -l name=good-1 --pool-directory /a$$b/$(POD_UID) -o json").expect(t, 0, `"path": "/a$$b/$(POD_UID)"`)
	s.run(t, "preflight -l name=none").expect(t, 1, "matches no node")
	s.run(t, "preflight --image csi:1 --image-pull-secret login -l name=good-1").expect(t, 1, "error: --image-pull-secret", "kubectl create namespace cask-system")
	s.run(t, "preflight --image csi:1 -l name=good-1").expect(t, 0, "  OK           good-1\n", "No error was found.")
	pod := s.lastProbe.Load()
	if c := pod.Spec.Containers[0]; !strings.HasPrefix(pod.Namespace, "cask-preflight-") || c.Image != "csi:1" ||
		!slices.Contains(c.Args, "--pool-dir=/var/lib/cask/pool") {
		t.Errorf("the probe is %v", pod)
	}
	s.run(t, "uninstall --check").expect(t, 0, "No volume or pool is left.", "!--context=")
	s.run(t, "uninstall --check --context envtest").expect(t, 0, "add --kubeconfig="+s.admin+" --context=envtest to kubectl")
}

func (s *server) testFailingNodes(t *testing.T) {
	s.maxPods.Store(0)
	s.run(t, "preflight --image csi:1 --parallel 4 -l name!=silent").expect(t, 1,
		"Node nofuse-1, nofuse-2: no such device\n  -> run `modprobe fuse`", "behind",
		"Node nopull: ErrImagePull: not found", "Node old: Error, exit status 1: unknown command",
		"Node garbage: its output has no facts", "Node full: OutOfpods: no room",
		"  Error        nofuse-1, nofuse-2, nopull\n  NotChecked   full, garbage, old\n  OK           good-1, good-2\n")
	if got := s.maxPods.Load(); got > 4 {
		t.Errorf("%d pods at the same time, want up to 4", got)
	}
	var silent result
	waittest.For(t, "an event that comes before the timeout", func() bool {
		silent = s.run(t, "preflight --image csi:1 -l name=silent --node-timeout 1s")
		return strings.Contains(silent.text, "FailedCreatePodSandBox")
	})
	silent.expect(t, 2, "Node silent: after 1s: FailedCreatePodSandBox: no sandbox for cask-preflight\n")
	r := s.run(t, "preflight --image csi:1 -l name=nofuse-1 -o json").parse(t)
	if r.Result != findings.Error || r.Findings[0].Check != "FUSE" || r.Findings[0].Objects[0].Name != "nofuse-1" || r.Nodes[0].Facts.Kernel != "6.12.0" {
		t.Errorf("the report is %+v", r)
	}
}

func (s *server) testInterrupted(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	s.lastProbe.Store(nil)
	done := make(chan result, 1)
	go func() { done <- runPlugin(ctx, s.admin, "preflight --image csi:1 -l name=silent") }() // ends with ctx
	waittest.For(t, "the probe", func() bool { return s.lastProbe.Load() != nil })
	interrupt()
	(<-done).expect(t, 2, "The command ended before these nodes were probed.\n  Node silent")
}

func (s *server) testHangUp(t *testing.T) {
	if signal.Ignored(syscall.SIGHUP) { // as under nohup
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	s.lastProbe.Store(nil)
	done := make(chan result, 1)
	go func() { done <- s.run(t, "preflight --image csi:1 -l name=silent") }() // ends with the signal
	waittest.For(t, "the probe", func() bool { return s.lastProbe.Load() != nil })
	self, err := os.FindProcess(os.Getpid())
	must(t, err)
	must(t, self.Signal(syscall.SIGHUP))
	(<-done).expect(t, 2, "The command ended before these nodes were probed.")
}

func (s *server) testWithoutRights(t *testing.T) {
	guest := s.addUser(t, "guest")
	runPlugin(t.Context(), guest, "preflight --image csi:1").expect(t, 2, "Resource deployments, namespaces, nodes, storageclasses: forbidden", "!Error")
	runPlugin(t.Context(), guest, "uninstall --check").expect(t, 2, "Not everything was checked")
	s.kubectl(t, `{apiVersion: v1, kind: List, items: [
  {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: guest}, rules: [
    {apiGroups: ["*"], resources: ["*"], verbs: [get, list]}, {apiGroups: [""], resources: [pods, namespaces], verbs: [create]}]},
  {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: guest},
    roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: guest}, subjects: [{kind: User, name: guest}]}]}`, "create --validate=false -f -")
	var r result
	waittest.For(t, "the role", func() bool {
		r = runPlugin(t.Context(), guest, "preflight --image csi:1 --replicas 7")
		return !strings.Contains(r.text, "(Unread)")
	})
	r.expect(t, 1, "you may not delete namespaces, delete pods", "(TooFewNodes)", "create customresourcedefinitions")
}

func (s *server) testPodSecurity(t *testing.T) {
	must(t, s.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "strict", Labels: map[string]string{"pod-security.kubernetes.io/enforce": "baseline"}}}))
	s.run(t, "preflight --image csi:1 --system-namespace strict").expect(t, 1, "kubectl label namespace strict", "violates PodSecurity", "!  Node ")
}

func (s *server) patch(t *testing.T, o client.Object, name, patch string) {
	t.Helper()
	o.SetNamespace("cask-system")
	o.SetName(name)
	must(t, s.Patch(t.Context(), o, client.RawPatch(types.JSONPatchType, []byte(patch))))
}

func (s *server) install(t *testing.T) {
	s.kubectl(t, "", "create --validate=false -f deploy/cask-operator.yaml -f deploy/examples/storageclass.yaml")
	s.kubectl(t, "", "wait --for=condition=Established crd --all")
}

func (s *server) testInstalled(t *testing.T) {
	s.install(t)
	const one = "preflight -l name=good-1 --system-namespace elsewhere"
	s.run(t, one).expect(t, 1, "installed in the namespace cask-system", "kubeletDir /var/lib/kubelet, attach.path auto,",
		"Deployment cask-csi-controller, cask-operator", "pod cask-attach is not ready.\n  Node good-1: there is no pod", "(NoStoragePool)", "!planned class")
	if pod := s.lastProbe.Load(); pod.Namespace != "cask-system" || pod.Spec.Containers[0].Image != "localhost/cask-csi:dev" || pod.Spec.ServiceAccountName != "cask-attach" {
		t.Errorf("the probe is %v", pod)
	}
	s.run(t, one+" --image-pull-secret login")
	if secrets := s.lastProbe.Load().Spec.ImagePullSecrets; len(secrets) != 1 || secrets[0].Name != "login" {
		t.Errorf("the probe has the Secrets %v", secrets)
	}
	const addArgument = `[{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": %q}]`
	s.patch(t, &appsv1.DaemonSet{}, "cask-attach", fmt.Sprintf(addArgument, "--path=kernel"))
	s.patch(t, &appsv1.DaemonSet{}, "cask-csi-node", fmt.Sprintf(addArgument, "--kubelet-dir=/k0s"))
	s.patch(t, &appsv1.Deployment{}, "cask-operator", fmt.Sprintf(addArgument, "--pool-selinux-type=spc_t"))
	s.run(t, one).expect(t, 1, "seLinuxType spc_t", "(NVMeTCP)", "is /var/lib/kubelet, and not /k0s")
	s.run(t, one+" --attach-path auto --kubelet-dir /var/lib/kubelet").expect(t, 1, "!(NVMeTCP)", "!(KubeletDirectory)")
}

const anyCRD = `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: %[1]s.%[2]s}, spec: {group: %[2]s, scope: Namespaced,
  names: {plural: %[1]s, kind: %[4]s}, versions: [{name: %[3]s, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}
---
`

func (s *server) testPlatforms(t *testing.T) {
	s.kubectl(t, fmt.Sprintf(anyCRD, "ciliumnetworkpolicies", "cilium.io", "v2", "CiliumNetworkPolicy")+
		fmt.Sprintf(anyCRD, "securitycontextconstraints", "security.openshift.io", "v1", "SecurityContextConstraints")+
		`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: cask-targets, namespace: cask-system},
  spec: {podSelector: {}, ingress: [{from: [{ipBlock: {cidr: 192.0.2.0/24}}]}]}}`, "create --validate=false -f -")
	s.patch(t, &appsv1.Deployment{}, "cask-operator", `[{"op": "replace", "path": "/spec/template/spec/containers/0/args", "value": []}]`)
	const one = "preflight -l name=good-1"
	waittest.For(t, "both findings", func() bool {
		text := s.run(t, one).text
		return strings.Contains(text, "Error (Cilium)") && strings.Contains(text, "Error (OpenShift)")
	})
	config := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "strict", Name: "cilium-config"}, Data: map[string]string{"policy-cidr-match-mode": "nodes"}}
	must(t, s.Create(t.Context(), config))
	s.run(t, one).expect(t, 1, "!(Cilium)")
	must(t, s.Delete(t.Context(), config))
	s.kubectl(t, "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: cask-targets, namespace: cask-system}}", "create --validate=false -f -")
	s.run(t, one).expect(t, 1, "!(Cilium)")
}

// addAttachPod creates a ready attach pod on the node good-1.
func (s *server) addAttachPod(t *testing.T, name string, labels map[string]string) *corev1.Pod {
	labels["app.kubernetes.io/component"] = "cask-attach"
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "cask-system", Name: name, Labels: labels},
		Spec: corev1.PodSpec{NodeName: "good-1", Containers: []corev1.Container{{Name: "attach", Image: "csi:1"}}}}
	must(t, s.Create(t.Context(), pod))
	pod.Status = corev1.PodStatus{Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}
	must(t, s.Status().Update(t.Context(), pod))
	return pod
}

func (s *server) testRetiredPod(t *testing.T) {
	s.addAttachPod(t, "retired", map[string]string{"app.kubernetes.io/name": "cask-retired", "cask.storage/retired": "uid"})
	s.run(t, "uninstall --check").expect(t, 0, "Warning (AttachPodLeft)", "Pod cask-system/retired: on good-1")

	const one, down = "preflight -l name=good-1", "because the pod cask-attach is not ready"
	s.run(t, one).expect(t, 1, "Warning (AttachPodOutdated)", "!"+down)
	current := s.addAttachPod(t, "current", map[string]string{"app.kubernetes.io/name": "cask"})
	s.run(t, one).expect(t, 1, "!(AttachPodOutdated)", "!"+down)
	must(t, s.Delete(t.Context(), current)) // no kubelet ends it
	s.run(t, one).expect(t, 1, "!(AttachPodOutdated)", down+".\n  Node good-1: Terminating")
}

// addVolume creates a Volume that is bound to the claim of its name.
func (s *server) addVolume(ctx context.Context, name string, attachment *v1alpha1.VolumeAttachment) error {
	size := resource.MustParse("1Gi")
	if err := s.Create(ctx, &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.VolumeSpec{Size: size, Attachment: attachment}}); err != nil {
		return err
	}
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "of-" + name}, Spec: corev1.PersistentVolumeSpec{
		Capacity: corev1.ResourceList{corev1.ResourceStorage: size}, AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		ClaimRef:               &corev1.ObjectReference{Namespace: "cask-system", Name: name},
		PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: v1alpha1.DriverName, VolumeHandle: name}}}}
	if err := s.Create(ctx, pv); err != nil {
		return err
	}
	pv.Status.Phase = corev1.VolumeBound
	return s.Status().Update(ctx, pv)
}

func (s *server) testUninstall(t *testing.T) {
	s.run(t, "uninstall --check").expect(t, 0, "StorageClass cask\n", "To uninstall, run: kubectl delete -f", "!CustomResourceDefinition", "!cask-confine")
	s.patch(t, &appsv1.DaemonSet{}, "cask-attach", `[{"op": "remove", "path": "/spec/template/spec/containers/0/env"}]`) // as in v0.2.0
	s.run(t, "uninstall --check").expect(t, 0, "ValidatingAdmissionPolicy cask-confine-claims, ")
	must(t, s.addVolume(t.Context(), "busy", &v1alpha1.VolumeAttachment{Node: "good-1", ID: "a"}))
	must(t, s.addVolume(t.Context(), "idle", nil))
	s.kubectl(t, `{apiVersion: v1, kind: Pod, metadata: {name: db, namespace: cask-system},
  spec: {containers: [{name: c, image: db}], volumes: [{name: v, persistentVolumeClaim: {claimName: busy}}]}}`, "create --validate=false -f - -f deploy/examples/storagepool.yaml")

	// This user may read everything, but change nothing that exists.
	runPlugin(t.Context(), s.addUser(t, "guest"), "uninstall --check").expect(t, 1,
		"Volume busy: claim cask-system/busy; used by db; attached to good-1; reclaim policy Retain", "(VolumeLeft)", "Volume idle: claim cask-system/idle",
		"StoragePool default: /var/lib/cask/pool", "Do not uninstall yet", "!(Unprotected)", "!(Unread)")
	s.kubectl(t, "", "delete validatingadmissionpolicybinding cask-keeps-volumes")
	s.run(t, "uninstall --check").expect(t, 1, "Error (Unprotected): Deleting the manifest")
	s.kubectl(t, "", "annotate -n cask-system deployment/cask-operator crd/volumes.cask.storage meta.helm.sh/release-name=cask")
	s.kubectl(t, "", "annotate crd/volumes.cask.storage helm.sh/resource-policy=keep --overwrite")
	s.run(t, "uninstall --check").expect(t, 1, "!(Unprotected)", "CustomResourceDefinition backups.cask.storage, ")
	s.kubectl(t, "", "annotate crd/volumes.cask.storage helm.sh/resource-policy-")
	s.run(t, "uninstall --check").expect(t, 1, "Error (Unprotected): `helm uninstall`")
}

// testDeletedOnce leaves what the deletion of the manifest leaves while Volumes exist.
func (s *server) testDeletedOnce(t *testing.T) {
	s.kubectl(t, "", "annotate -n cask-system deployment/cask-operator crd/volumes.cask.storage meta.helm.sh/release-name-")
	s.kubectl(t, "", "apply --validate=false -f deploy/cask-operator.yaml -l app.kubernetes.io/component=cask-keeps-volumes")
	s.run(t, "uninstall --check").expect(t, 1, "!(Unprotected)")
	s.kubectl(t, "", "delete validatingadmissionpolicy cask-keeps-volumes")
	s.run(t, "uninstall --check").expect(t, 1, "Error (Unprotected): Deleting the manifest")
	s.kubectl(t, "", "delete -n cask-system deployment/cask-operator validatingadmissionpolicybinding/cask-keeps-volumes")
	s.run(t, "uninstall --check").expect(t, 1, "Error (Unprotected): Deleting the manifest", "do not delete it again")
	s.kubectl(t, "", "annotate crd/volumes.cask.storage meta.helm.sh/release-name=cask")
	s.run(t, "uninstall --check --system-namespace elsewhere").expect(t, 1, "!(Unprotected)", "Pod cask-system/retired", "cask-confine-targets")
}

func TestChecksOfALargeCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("long test: it creates 1000 nodes and 10000 volumes")
	}
	const nodes, volumes = 1000, 10000
	s := startServer(t)
	s.install(t)
	var g errgroup.Group
	g.SetLimit(16)
	for i := range volumes {
		g.Go(func() error { return s.addVolume(t.Context(), fmt.Sprint("v", i), nil) })
	}
	for i := range nodes {
		g.Go(func() error { return s.addNode(t.Context(), fmt.Sprint("nofuse-", i)) })
	}
	must(t, g.Wait())
	for args, want := range map[string]string{"preflight": "and 990 more: no such device", "uninstall --check": "and 9990 more; -o json lists all"} {
		start := time.Now()
		r := s.run(t, args)
		lines := strings.Count(r.text, "\n")
		t.Logf("%s: %d lines after %s", args, lines, time.Since(start))
		if r.expect(t, 1, want, "!NotChecked"); lines > 100 {
			t.Errorf("%s printed %d lines", args, lines)
		}
	}
	if got := len(s.run(t, "uninstall --check -o json").parse(t).Findings[0].Objects); got != volumes {
		t.Errorf("the JSON has %d volumes", got)
	}
	if got := s.maxPods.Load(); got > 32 {
		t.Errorf("%d pods at the same time", got)
	}
	s.expectNoProbes(t)
}
