package chaos

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	appsv1 "k8s.io/api/apps/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers"
	"github.com/cask-storage/cask/controllers/internal/apitest"
	"github.com/cask-storage/cask/controllers/poolnode"
	"github.com/cask-storage/cask/deploy/manifests"
	"github.com/cask-storage/cask/pkg/ioc"
)

const (
	poolName  = "default"
	poolDir   = "/var/lib/cask"
	appSpace  = "default" // the namespace of claims
	nodeCount = 4
)

var quiet = slog.New(slog.DiscardHandler)

// world is the cluster, the stand-ins and what the applications know.
type world struct {
	*testing.T
	cfg        *rest.Config
	api        client.Client // an administrator's
	cached     client.Reader // what the stand-ins watch
	core       rest.Interface
	rng        *rand.Rand // only for the choice of operations
	began      time.Time
	trace      []string
	named      int // names that were given
	operations int

	stopOperator func()    // nil while the operator is down
	operatorBack time.Time // when it starts again
	nodes        []*node
	processes    map[types.UID]*process // by pod
	troubles     map[string]trouble     // by the name of a replica's Deployment
	sidecars     *sidecars
	contents     map[types.UID]*snapshotContent // by VolumeSnapshot
	apps         []*app
	disks        map[string]*app // of shares, by volume
	savedKeys    *corev1.Secret  // the default Secret of encryption, while it is lost
	keysBack     time.Time       // when it is restored
	resting      bool            // volumes sleep, so operations must not wait for their pods
}

// node is a machine with its pool agent.
type node struct {
	name, dir string
	gate      *ioc.Gate
	stop      func()
}

func newWorld(t *testing.T, seed uint64) *world {
	ctrl.SetLogger(logr.Discard())
	cfg, api := apitest.Start(t)
	cfg.WarningHandler = rest.NoWarnings{}
	w := &world{T: t, cfg: cfg, api: api, rng: rand.New(rand.NewPCG(seed, 0)), began: time.Now(), disks: map[string]*app{},
		processes: map[types.UID]*process{}, troubles: map[string]trouble{}, contents: map[types.UID]*snapshotContent{}}
	w.core = typedcorev1.NewForConfigOrDie(cfg).RESTClient()
	w.install()
	apitest.ForbidDenials(t, cfg)
	w.installPolicy()
	apitest.StartProgram(t, cfg, "kube-scheduler")
	apitest.StartProgram(t, cfg, "kube-controller-manager", "--pvclaimbinder-sync-period=1s",
		"--controllers=deployment,replicaset,job,disruption,garbagecollector,persistentvolume-binder,pvc-protection,pv-protection")
	informers, err := cache.New(cfg, cache.Options{Scheme: controllers.Scheme()})
	w.must(err)
	t.Cleanup(w.background(informers.Start))
	informers.WaitForCacheSync(t.Context())
	w.cached = informers
	t.Cleanup(w.stopAll)
	w.startOperator()
	w.restartCSI()
	for range nodeCount {
		w.addNode()
	}
	return w
}

// install applies the manifest that users apply, without the programs that the test runs itself.
// The quota is left out too: it refuses all pods until its controller has started, which takes long.
func (w *world) install() {
	text, err := os.ReadFile("../../../deploy/cask-operator.yaml")
	w.must(err)
	objects, err := manifests.Parse(text)
	w.must(err)
	for _, o := range objects {
		if kind := o.GetObjectKind().GroupVersionKind().Kind; kind != "Deployment" && kind != "DaemonSet" && kind != "ResourceQuota" {
			w.must(client.IgnoreAlreadyExists(w.api.Create(w.Context(), o)))
		}
	}
	w.must(w.api.Create(w.Context(), &v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: poolName},
		Spec: v1alpha1.StoragePoolSpec{Directory: poolDir, ReservePercent: ptr.To[int32](1)}}))
	for n := 1; n <= 3; n++ {
		w.must(w.api.Create(w.Context(), &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: className(n)},
			Provisioner: v1alpha1.DriverName, Parameters: map[string]string{"replicas": fmt.Sprint(n), "sleepAfter": "never"}}))
	}
}

func className(replicas int) string { return fmt.Sprintf("replicas-%d", replicas) }

// as has the rights of one of Cask's service accounts.
func (w *world) as(account string) *rest.Config {
	cfg := rest.CopyConfig(w.cfg)
	cfg.Impersonate = rest.ImpersonationConfig{
		UserName: "system:serviceaccount:" + v1alpha1.Namespace + ":" + account,
		Groups:   []string{"system:serviceaccounts", "system:authenticated"},
	}
	return cfg
}

// background calls run until the function that it returns is called.
func (w *world) background(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(w.Context()))
	done := make(chan struct{})
	go func() { // ends with stop, which waits for it
		defer close(done)
		if err := run(ctx); err != nil && ctx.Err() == nil {
			w.Errorf("a part of the cluster has ended: %v", err)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

func (w *world) newManager(cfg *rest.Config, o manager.Options) manager.Manager {
	o.Controller.SkipNameValidation = ptr.To(true)
	mgr, err := ctrl.NewManager(cfg, o)
	w.must(err)
	return mgr
}

func (w *world) startOperator() {
	mgr := w.newManager(w.as("cask-operator"), manager.Options{
		Scheme: controllers.Scheme(), Cache: controllers.Cache(v1alpha1.Namespace), Metrics: server.Options{BindAddress: "0"}})
	w.must(controllers.Setup(mgr, controllers.Options{Settings: controllers.DefaultSettings(), NodeFailureGrace: 8 * time.Second}))
	w.stopOperator = w.background(mgr.Start)
}

func (w *world) stopAll() {
	if w.stopOperator != nil {
		w.stopOperator()
	}
	for _, p := range w.processes {
		p.stop()
	}
	for _, n := range w.nodes {
		n.stop()
	}
}

func (w *world) newName(prefix string) string {
	w.named++
	return fmt.Sprintf("%s%d", prefix, w.named)
}

// addNode joins a machine with an empty disk.
func (w *world) addNode() {
	dir, err := os.MkdirTemp("", "cask") // short: it has sockets
	w.must(err)
	n := &node{name: w.newName("node"), dir: dir, gate: new(ioc.Gate)}
	w.must(w.api.Create(w.Context(), &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: corev1.NamespaceNodeLease, Name: n.name},
		Spec: coordinationv1.LeaseSpec{LeaseDurationSeconds: ptr.To[int32](1 << 20), RenewTime: ptr.To(metav1.NowMicro())}}))
	w.must(w.api.Create(w.Context(), readyNode(n.name)))
	w.patch(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: n.name}}, `{"spec":{"taints":null}}`) // admission adds not-ready
	mgr := w.newManager(apitest.InPod(w.as("cask-ioc"), "ioc-"+n.name, n.name), poolnode.Options(poolName))
	agent, err := poolnode.Setup(mgr, ioc.FileConfig{Dir: dir, Pool: poolName, Node: n.name, Log: quiet}, n.gate)
	w.must(err)
	stop := w.background(mgr.Start)
	n.stop = func() {
		stop()
		w.must(agent.Close())
		w.must(os.RemoveAll(dir))
	}
	w.nodes = append(w.nodes, n)
}

// deleteNode removes a machine with its disk, and then its pods, as the pod garbage collector does.
func (w *world) deleteNode(n *node) {
	w.note("%s is deleted with its disk", n.name)
	w.nodes = slices.DeleteFunc(w.nodes, func(o *node) bool { return o == n })
	n.stop()
	w.remove(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: n.name}})
}

func (w *world) node(name string) *node {
	if i := slices.IndexFunc(w.nodes, func(n *node) bool { return n.name == name }); i >= 0 {
		return w.nodes[i]
	}
	return nil
}

// hostPath is where a node has a path of the pool.
func (n *node) hostPath(path string) string {
	return filepath.Join(n.dir, strings.TrimPrefix(path, poolDir))
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.fail("%v", err)
	}
}

func (w *world) patch(o client.Object, mergePatch string) {
	w.Helper()
	w.must(client.IgnoreNotFound(w.api.Patch(w.Context(), o, client.RawPatch(types.MergePatchType, []byte(mergePatch)))))
}

func (w *world) remove(o client.Object, options ...client.DeleteOption) {
	w.Helper()
	w.must(client.IgnoreNotFound(w.api.Delete(w.Context(), o, options...)))
}

// find reads an object from the cache, and reports whether it exists.
func (w *world) find(namespace, name string, o client.Object) bool {
	w.Helper()
	err := w.cached.Get(w.Context(), client.ObjectKey{Namespace: namespace, Name: name}, o)
	w.must(client.IgnoreNotFound(err))
	return err == nil
}

func list[L client.ObjectList](w *world, l L, options ...client.ListOption) L {
	w.Helper()
	w.must(w.cached.List(w.Context(), l, options...))
	return l
}

func ofVolume(name string) client.ListOption {
	return client.MatchingLabels{v1alpha1.LabelVolume: name}
}

func (w *world) deployments(volume string) []appsv1.Deployment {
	return list(w, &appsv1.DeploymentList{}, ofVolume(volume)).Items
}
