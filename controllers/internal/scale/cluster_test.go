package scale

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/go-logr/logr"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	appsv1 "k8s.io/api/apps/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers"
	"github.com/cask-storage/cask/controllers/internal/apitest"
	"github.com/cask-storage/cask/deploy/manifests"
)

const poolName = "default"

// Controllers of Kubernetes. The garbage collector watches all kinds, which costs CPU time.
const (
	forPods  = "deployment,replicaset"
	forSleep = forPods + ",garbagecollector"
)

// cluster is the real parts, and what the stand-ins know.
type cluster struct {
	*testing.T
	admin      *rest.Config
	api        client.Client               // an administrator's
	cached     client.Reader               // what the stand-ins watch
	containers map[string]corev1.Container // of the manifest's Deployments, by name

	operator, driver *program
	metricsAddress   string // of the operator
	csi              csi.ControllerClient
	traffic          traffic // of both programs

	nodes   []string
	dead    string             // the node whose kubelet is silent
	claims  int                // created so far
	written int64              // bytes that applications have written on each node
	served  map[types.UID]bool // target pods that have had an epoch
	calls   sync.WaitGroup     // of the sidecars
}

// newCluster has a node for each number of pod slots.
func newCluster(t *testing.T, kubeControllers string, slots ...int) *cluster {
	ctrl.SetLogger(logr.Discard())
	// Lists in one piece cost the operator more memory than streamed ones. And the API server would
	// stream the watches of kwok, which fails with an old etcd.
	cfg, api := apitest.Start(t, "WatchList=false")
	cfg.WarningHandler = rest.NoWarnings{}
	c := &cluster{T: t, admin: cfg, api: api, containers: map[string]corev1.Container{}, served: map[types.UID]bool{}}
	c.must(buildPrograms())
	c.install()
	apitest.ForbidDenials(t, cfg)
	apitest.StartProgram(t, cfg, "kube-scheduler")
	apitest.StartProgram(t, cfg, "kube-controller-manager", "--controllers="+kubeControllers)
	c.startCache()
	for i, n := range slots {
		c.addNode(fmt.Sprint("node", i), n)
	}
	c.startKubelets()
	c.startOperator()
	c.startDriver()
	t.Cleanup(c.calls.Wait)
	return c
}

// install applies the manifest that users apply, without the programs that the test runs itself.
// The quota is left out too: it refuses all pods until its controller has started.
func (c *cluster) install() {
	text, err := os.ReadFile("../../../deploy/cask-operator.yaml")
	c.must(err)
	objects, err := manifests.Parse(text)
	c.must(err)
	for _, o := range objects {
		switch o.GetObjectKind().GroupVersionKind().Kind {
		case "DaemonSet", "ResourceQuota":
		case "Deployment":
			c.noteContainers(o)
		default:
			c.must(client.IgnoreAlreadyExists(c.api.Create(c.Context(), o)))
		}
	}
	c.must(c.api.Create(c.Context(), &v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: poolName}, Spec: v1alpha1.StoragePoolSpec{Directory: "/var/lib/cask"}}))
}

func (c *cluster) noteContainers(o client.Object) {
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(o)
	c.must(err)
	var d appsv1.Deployment
	c.must(runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &d))
	for _, container := range d.Spec.Template.Spec.Containers {
		c.containers[container.Name] = container
	}
}

// startContainer runs a program with the manifest's arguments and environment, and further arguments.
func (c *cluster) startContainer(name, binary, account string, args ...string) *program {
	container, kubeconfig := c.containers[name], c.startProxy(account)
	env := []string{"KUBECONFIG=" + kubeconfig} // for the operator
	if binary == "csi" {
		args = append(args, "--kubeconfig="+kubeconfig)
	}
	for _, e := range container.Env {
		env = append(env, e.Name+"="+e.Value)
	}
	return c.start(filepath.Join(programDir, binary), append(container.Args, args...), env)
}

// startOperator leaves leader election out: a busy machine could cost the operator its lease.
func (c *cluster) startOperator() {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	c.must(err)
	c.metricsAddress = free.Addr().String()
	c.must(free.Close())
	c.operator = c.startContainer("operator", "operator", "cask-operator", "--leader-elect=false", "--health=0", "--metrics="+c.metricsAddress, "--node-failure-grace=1s")
}

func (c *cluster) startDriver() {
	socket := filepath.Join(programDir, "csi.sock") // the test's own directory may have too long a name
	c.driver = c.startContainer("controller", "csi", "cask-csi-controller", "--endpoint="+socket, "--health=")
	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	c.must(err)
	c.Cleanup(func() { _ = conn.Close() })
	c.csi = csi.NewControllerClient(conn)
}

func (c *cluster) startCache() {
	informers, err := cache.New(c.admin, cache.Options{Scheme: controllers.Scheme(), DefaultUnsafeDisableDeepCopy: new(true)})
	c.must(err)
	c.cached = informers
	var running sync.WaitGroup
	running.Go(func() { c.report(informers.Start(c.Context())) })
	c.Cleanup(running.Wait)
	informers.WaitForCacheSync(c.Context())
}

func (c *cluster) addNode(name string, pods int) {
	room := corev1.ResourceList{"cpu": resource.MustParse("8"), "memory": resource.MustParse("32Gi"), "pods": *resource.NewQuantity(int64(pods), resource.DecimalSI)}
	n := &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelHostname: name, corev1.LabelOSStable: "linux", labelKubelet: "runs"}},
		Status: corev1.NodeStatus{Capacity: room, Allocatable: room, Conditions: []corev1.NodeCondition{
			{Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.NewTime(time.Now().Add(-time.Hour))}}},
	}
	c.must(c.api.Create(c.Context(), n))
	c.patch(n, `{"spec":{"taints":null}}`) // admission adds not-ready
	c.must(c.api.Create(c.Context(), &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: corev1.NamespaceNodeLease, Name: name},
		Spec: coordinationv1.LeaseSpec{LeaseDurationSeconds: new(int32(1 << 20)), RenewTime: new(metav1.NowMicro())}}))
	c.nodes = append(c.nodes, name)
}

func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// report is must for other goroutines. These fail when the test ends.
func (c *cluster) report(err error) {
	c.Helper()
	if err != nil && c.Context().Err() == nil {
		c.Error(err)
	}
}

func (c *cluster) patch(o client.Object, mergePatch string) {
	c.Helper()
	c.must(c.api.Patch(c.Context(), o, client.RawPatch(types.MergePatchType, []byte(mergePatch))))
}

// list returns the cache's own objects: read only.
func list[L client.ObjectList](c *cluster, l L, options ...client.ListOption) L {
	c.Helper()
	c.must(c.cached.List(c.Context(), l, options...))
	return l
}
