package scale

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers"
	"github.com/cask-storage/cask/controllers/internal/apitest"
	"github.com/cask-storage/cask/csi/controller"
	"github.com/cask-storage/cask/deploy/manifests"
)

const poolName = "default"

// cluster is the real parts, and what the stand-ins know.
type cluster struct {
	*testing.T
	admin        *rest.Config
	api          client.Client // an administrator's
	cached       client.Reader // what the stand-ins watch
	csi          *controller.Server
	stopOperator func()
	traffic      traffic // of the operator and the CSI controller
	nodes        []string
	dead         string // the node whose kubelet is silent
	claims       int
	written      int64          // bytes that applications have written on each node
	calls        sync.WaitGroup // of the provisioner
}

func newCluster(t *testing.T, nodes, podsPerNode int) *cluster {
	ctrl.SetLogger(logr.Discard())
	cfg, api := apitest.Start(t)
	cfg.WarningHandler = rest.NoWarnings{}
	c := &cluster{T: t, admin: cfg, api: api}
	c.install()
	apitest.ForbidDenials(t, cfg)
	apitest.StartProgram(t, cfg, "kube-scheduler")
	apitest.StartProgram(t, cfg, "kube-controller-manager", "--controllers=deployment,replicaset")
	informers, err := cache.New(cfg, cache.Options{Scheme: controllers.Scheme(), DefaultUnsafeDisableDeepCopy: new(true)})
	c.must(err)
	c.cached = informers
	c.background(informers.Start)
	informers.WaitForCacheSync(t.Context())
	for i := range nodes {
		c.addNode(fmt.Sprintf("node%d", i), podsPerNode)
	}
	c.startOperator()
	c.startCSI()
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
		if kind := o.GetObjectKind().GroupVersionKind().Kind; kind != "Deployment" && kind != "DaemonSet" && kind != "ResourceQuota" {
			c.must(client.IgnoreAlreadyExists(c.api.Create(c.Context(), o)))
		}
	}
	c.must(c.api.Create(c.Context(), &v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: poolName}, Spec: v1alpha1.StoragePoolSpec{Directory: "/var/lib/cask"}}))
}

// as has the rights of one of Cask's service accounts, and counts its requests.
func (c *cluster) as(account string) *rest.Config {
	cfg := rest.CopyConfig(c.admin)
	cfg.Impersonate = rest.ImpersonationConfig{
		UserName: "system:serviceaccount:" + v1alpha1.Namespace + ":" + account,
		Groups:   []string{"system:serviceaccounts", "system:authenticated"},
	}
	cfg.Wrap(func(next http.RoundTripper) http.RoundTripper { return counter{&c.traffic, account, next} })
	return cfg
}

func (c *cluster) startOperator() {
	mgr, err := ctrl.NewManager(c.as("cask-operator"), ctrl.Options{Scheme: controllers.Scheme(), Cache: controllers.Cache(v1alpha1.Namespace),
		Metrics: server.Options{BindAddress: "0"}, Controller: config.Controller{SkipNameValidation: new(true)}})
	c.must(err)
	c.must(controllers.Setup(mgr, controllers.Options{Settings: controllers.DefaultSettings(), NodeFailureGrace: time.Second}))
	c.stopOperator = c.background(mgr.Start)
}

func (c *cluster) startCSI() {
	api, err := client.New(c.as("cask-csi-controller"), client.Options{Scheme: controllers.Scheme()})
	c.must(err)
	c.csi = controller.New(controller.Options{Client: api, PlacementTimeout: time.Hour, Log: slog.New(slog.DiscardHandler)})
}

// background calls run until the test ends, or until stop is called.
func (c *cluster) background(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(c.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); err != nil && ctx.Err() == nil {
			c.Errorf("a part of the cluster has ended: %v", err)
		}
	})
	c.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

func (c *cluster) addNode(name string, pods int) {
	room := corev1.ResourceList{"cpu": resource.MustParse("8"), "memory": resource.MustParse("32Gi"), "pods": *resource.NewQuantity(int64(pods), resource.DecimalSI)}
	n := &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelHostname: name, corev1.LabelOSStable: "linux"}},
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

// traffic counts requests other than watches.
type traffic struct {
	mu   sync.Mutex
	sum  cost
	last time.Time // of the last request
}

// cost is the traffic of some time.
type cost struct {
	requests map[string]int // by account, method and kind of object
	total    int
	writes   int
	bytes    int // of the answers
}

// take returns the cost since the last call.
func (t *traffic) take() cost {
	t.mu.Lock()
	defer t.mu.Unlock()
	sum := t.sum
	t.sum = cost{}
	return sum
}

func (t *traffic) silence() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.last)
}

type counter struct {
	*traffic
	account string
	next    http.RoundTripper
}

func (c counter) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := c.next.RoundTrip(r)
	if err != nil || r.URL.Query().Has("watch") {
		return answer, err
	}
	answer.Body = countedBody{answer.Body, c.traffic}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sum.requests == nil {
		c.sum.requests = map[string]int{}
	}
	c.sum.requests[strings.TrimPrefix(c.account, "cask-")+" "+r.Method+" "+resourceOf(r.URL.Path)]++
	c.sum.total++
	if c.last = time.Now(); r.Method != http.MethodGet {
		c.sum.writes++
	}
	return answer, nil
}

// resourceOf finds "pods" in /api/v1/namespaces/shop/pods/app.
func resourceOf(path string) string {
	parts := strings.Split(path, "/")
	at := 3
	if parts[1] == "apis" {
		at++
	}
	if len(parts) > at+2 && parts[at] == "namespaces" {
		at += 2
	}
	if len(parts) <= at {
		return "discovery"
	}
	return parts[at]
}

type countedBody struct {
	io.ReadCloser
	to *traffic
}

func (b countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.to.mu.Lock()
	defer b.to.mu.Unlock()
	b.to.sum.bytes += n
	return n, err
}
