//go:build !without_kubernetes

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/checks"
	"github.com/cask-storage/cask/internal/rules/preflight"
	"github.com/cask-storage/cask/internal/sys/kubetest"
	"github.com/cask-storage/cask/internal/sys/repotest"
)

// server is a real API server. It has no kubelets: playKubelets stands in for them, and
// test/e2e runs the probe under real ones.
type server struct {
	client.WithWatch
	env              *envtest.Environment
	admin            string // kubeconfig
	running, maxPods atomic.Int32
	lastProbe        atomic.Pointer[corev1.Pod]
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startServer(t *testing.T) *server {
	t.Helper()
	log.SetLogger(logr.Discard()) // without a logger, envtest prints a stack trace
	s := &server{env: kubetest.Start(t, nil)}
	types := runtime.NewScheme()
	must(t, errors.Join(scheme.AddToScheme(types), v1alpha1.AddToScheme(types)))
	var err error
	s.WithWatch, err = client.NewWithWatch(s.env.Config, client.Options{Scheme: types})
	must(t, err)
	s.admin = filepath.Join(t.TempDir(), "kubeconfig")
	must(t, os.WriteFile(s.admin, s.env.KubeConfig, 0o600))
	s.playKubelets(t)
	return s
}

// addUser returns the kubeconfig of a user without rights.
func (s *server) addUser(t *testing.T, name string) string {
	t.Helper()
	user, err := s.env.AddUser(envtest.User{Name: name}, nil)
	must(t, err)
	text, err := user.KubeConfig()
	must(t, err)
	path := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, os.WriteFile(path, text, 0o600))
	return path
}

// kubectl runs in the root of the repository.
func (s *server) kubectl(t *testing.T, stdin, args string) {
	t.Helper()
	cmd := exec.Command(kubetest.FindProgram(t, "kubectl"), append([]string{"--kubeconfig", s.admin, "--cache-dir", t.TempDir()}, strings.Fields(args)...)...)
	cmd.Dir, cmd.Stdin = repotest.FindRoot(), strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("kubectl %s: %v\n%s", args, err, out)
	}
}

// addNode creates a ready node. Its name is also its label "name", and decides how its probe ends.
func (s *server) addNode(ctx context.Context, name string) error {
	return s.Create(ctx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"name": name}},
		Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}}})
}

var probePods = client.MatchingLabels{"app.kubernetes.io/component": "cask-preflight"}

func (s *server) playKubelets(t *testing.T) {
	// Without a version, the watch waits for a fresh cache, and fails if etcd is too old to confirm that.
	w, err := s.Watch(t.Context(), &corev1.PodList{}, &client.ListOptions{Raw: &metav1.ListOptions{ResourceVersion: "0"}}, probePods)
	must(t, err)
	done := make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() { // ends with the test's context
		defer close(done)
		for e := range w.ResultChan() {
			switch e.Type {
			case watch.Error:
				if t.Context().Err() == nil {
					t.Errorf("the watch of probe pods has failed: %v", e.Object)
				}
			case watch.Deleted:
				s.running.Add(-1)
			case watch.Added:
				pod := e.Object.(*corev1.Pod)
				s.maxPods.Store(max(s.maxPods.Load(), s.running.Add(1)))
				s.lastProbe.Store(pod.DeepCopy())
				s.playPod(t.Context(), pod)
			}
		}
	}()
}

// playPod ignores errors: the plugin may have deleted the pod, and a test misses any other status.
func (s *server) playPod(ctx context.Context, pod *corev1.Pod) {
	facts := preflight.Facts{Time: time.Now(), Kernel: "6.12.0", FabricsError: "no such file or directory", Ext4: preflight.Yes, XFS: preflight.Yes,
		Kubelet: preflight.Kubelet{Process: "kubelet", Dir: "/var/lib/kubelet", Shared: true}}
	for _, arg := range pod.Spec.Containers[0].Args {
		// A kubelet expands variables in arguments.
		if dir, found := strings.CutPrefix(strings.NewReplacer("$$", "$", "$(POD_UID)", "uid").Replace(arg), "--pool-dir="); found {
			facts.Directories = append(facts.Directories, preflight.Directory{Path: dir, FileSystem: "ext4", Capacity: 1 << 40, Free: 1 << 40})
		}
	}
	var state corev1.ContainerState
	switch kind, _, _ := strings.Cut(pod.Spec.NodeName, "-"); kind {
	case "silent":
		_ = s.Create(ctx, &corev1.Event{ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name}, Type: corev1.EventTypeWarning,
			InvolvedObject: corev1.ObjectReference{Namespace: pod.Namespace, Name: pod.Name}, Reason: "FailedCreatePodSandBox", Message: "no sandbox for " + pod.Name})
		return
	case "nopull":
		state.Waiting = &corev1.ContainerStateWaiting{Reason: "ErrImagePull", Message: "not found"}
	case "old":
		state.Terminated = &corev1.ContainerStateTerminated{ExitCode: 1, Reason: "Error", Message: "unknown\ncommand"}
	case "garbage":
		state.Terminated = &corev1.ContainerStateTerminated{Message: "{}"}
	case "full":
		pod.Status.Phase, pod.Status.Reason, pod.Status.Message = corev1.PodFailed, "OutOfpods", "no room"
	case "nofuse":
		facts.FuseError, facts.Time = "no such device", facts.Time.Add(-time.Hour)
		fallthrough
	default:
		text, _ := json.Marshal(facts)
		state.Terminated = &corev1.ContainerStateTerminated{Message: string(text)}
	}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "probe", State: state}}
	_ = s.Status().Update(ctx, pod)
}

// result is what a command has printed to standard output, followed by its error.
type result struct {
	text   string
	status int
}

func runPlugin(ctx context.Context, kubeconfig, args string) result {
	root := newRoot("cask", new(cluster))
	var out, progress bytes.Buffer
	root.SetOut(&out)
	root.SetErr(&progress)
	root.SetArgs(append(strings.Fields(args), "--kubeconfig", kubeconfig))
	err := root.ExecuteContext(ctx)
	if status, ok := errors.AsType[exitStatus](err); ok || err == nil {
		return result{out.String(), int(status)}
	}
	return result{out.String() + "error: " + err.Error(), 1}
}

// expect checks the status and parts of the text. A part that begins with ! must be absent.
func (r result) expect(t *testing.T, status int, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if text, absent := strings.CutPrefix(part, "!"); strings.Contains(r.text, text) == absent {
			t.Errorf("want %q in\n%s", part, r.text)
		}
	}
	if r.status != status {
		t.Errorf("exit status %d, want %d, after\n%s", r.status, status, r.text)
	}
}

func (r result) parse(t *testing.T) (report checks.Report) {
	t.Helper()
	if err := json.Unmarshal([]byte(r.text), &report); err != nil {
		t.Fatalf("%v in\n%s", err, r.text)
	}
	return report
}

// expectNoProbes: namespaces stay Terminating here, because no controller removes them.
func (s *server) expectNoProbes(t *testing.T) {
	t.Helper()
	var pods corev1.PodList
	var namespaces corev1.NamespaceList
	must(t, errors.Join(s.List(t.Context(), &pods, probePods), s.List(t.Context(), &namespaces, probePods)))
	for _, p := range pods.Items {
		t.Errorf("pod %s is left", p.Name)
	}
	for _, ns := range namespaces.Items {
		if ns.DeletionTimestamp == nil {
			t.Errorf("namespace %s is left", ns.Name)
		}
	}
}
