package poolnode

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/scheme"
	"github.com/cask-storage/cask/pkg/ioc"
)

// Options are a manager's for one pool on one node: it sees that StoragePool
// and every Volume, and serves nothing itself.
func Options(pool string) ctrl.Options {
	return ctrl.Options{
		Scheme:                 scheme.New(),
		Metrics:                metricsserver.Options{BindAddress: "0"},
		HealthProbeBindAddress: "0",
		Cache: cache.Options{DefaultTransform: cache.TransformStripManagedFields(), ByObject: map[client.Object]cache.ByObject{
			&v1alpha1.StoragePool{}: {Field: fields.OneTermEqualSelector("metadata.name", pool)},
		}},
	}
}

// Node is the side of an IO container in a cluster: the StoragePool says when and with which
// settings the directory is opened.
type Node struct {
	manager manager.Manager
	agent   *Agent
}

// Connect makes the Node of the cluster that this process runs in, or that
// $KUBECONFIG names. Run starts it.
func Connect(files ioc.FileConfig, gate *ioc.Gate) (*Node, error) {
	cfg, err := ctrl.GetConfig()
	if err != nil {
		return nil, fmt.Errorf("no cluster to report to (use --standalone to do without): %w", err)
	}
	mgr, err := ctrl.NewManager(cfg, Options(files.Pool))
	if err != nil {
		return nil, fmt.Errorf("connect to the API server: %w", err)
	}
	agent, err := Setup(mgr, files, gate)
	if err != nil {
		return nil, err
	}
	agent.kubeletFile = hostsFile
	return &Node{mgr, agent}, nil
}

// Run follows the cluster until ctx ends.
func (n *Node) Run(ctx context.Context) error { return n.manager.Start(ctx) }

// Close closes the directory, when nothing serves the gate any more.
func (n *Node) Close() error { return n.agent.Close() }

// Setup adds the reconcilers to a manager; the Agent returned is closed by
// the caller after the manager has ended and the gate is served no more.
func Setup(mgr manager.Manager, base ioc.FileConfig, gate *ioc.Gate) (*Agent, error) {
	//nolint:staticcheck // the exported reconcilers take this kind of recorder
	events := mgr.GetEventRecorderFor("cask-ioc")
	agent := &Agent{Base: base, Gate: gate, Client: mgr.GetClient(), Fresh: mgr.GetAPIReader(), Events: events}
	changed := predicate.Or(predicate.GenerationChangedPredicate{}, predicate.AnnotationChangedPredicate{})
	err := ctrl.NewControllerManagedBy(mgr).Named("poolnode").
		For(&v1alpha1.StoragePool{}, builder.WithPredicates(changed)).
		Watches(&v1alpha1.Volume{}, handler.EnqueueRequestsFromMapFunc(agent.requestSearch)).Complete(agent)
	if err != nil {
		return nil, fmt.Errorf("set up the pool's reporter: %w", err)
	}
	releaser := &Releaser{Base: base, Engine: gate, Client: mgr.GetClient(), Fresh: mgr.GetAPIReader(), Events: events}
	// A deletion can wait for a disk: others go on, and it is tried again soon after the disk is back.
	patient := controller.Options{MaxConcurrentReconciles: 8, RateLimiter: workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](time.Second/4, 20*time.Second)}
	err = ctrl.NewControllerManagedBy(mgr).Named("release").WithOptions(patient).For(&v1alpha1.Volume{}).Complete(releaser)
	if err != nil {
		return nil, fmt.Errorf("set up the releaser of extents: %w", err)
	}
	places := &Places{Base: base, Gate: gate, Client: mgr.GetClient()}
	err = ctrl.NewControllerManagedBy(mgr).Named("places").For(&v1alpha1.Volume{}).Complete(places)
	if err == nil {
		err = mgr.Add(places)
	}
	if err != nil {
		return nil, fmt.Errorf("set up the sockets of replicas: %w", err)
	}
	return agent, nil
}
