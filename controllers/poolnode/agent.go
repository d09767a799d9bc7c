package poolnode

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/record"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/ioc"
)

// pollInterval is how often the directory is checked. The status is written only when it has
// changed.
const pollInterval = 5 * time.Second

// Agent opens the directory and reports it.
type Agent struct {
	// Base has the settings from the command line. The StoragePool supplies the others.
	Base   ioc.FileConfig
	Gate   *ioc.Gate
	Client client.Client
	// Fresh reads past the cache, where a stale answer could do harm.
	Fresh  client.Reader
	Events record.EventRecorder

	kubeletFile string // a file on the kubelet's file system; empty outside a pod

	mu     sync.Mutex
	engine *stack
}

// Reconcile looks at the directory and the StoragePool, and brings the node's
// entry up to date.
func (a *Agent) Reconcile(ctx context.Context, _ reconcile.Request) (reconcile.Result, error) {
	again := reconcile.Result{RequeueAfter: pollInterval}
	pool := new(v1alpha1.StoragePool)
	if err := a.Client.Get(ctx, client.ObjectKey{Name: a.Base.Pool}, pool); apierrors.IsNotFound(err) {
		return again, nil // extents in use go on being served
	} else if err != nil {
		return again, fmt.Errorf("StoragePool %s: read: %w", a.Base.Pool, err)
	}
	var volumes v1alpha1.VolumeList // the cache's own: read only
	if err := a.Client.List(ctx, &volumes, client.UnsafeDisableDeepCopy); err != nil {
		return again, fmt.Errorf("list Volumes: %w", err)
	}
	cfg := buildFileConfig(a.Base, pool, volumes.Items)
	seen := a.observePool(ctx, pool, volumes.Items)
	if errors.Is(seen.problem, ioc.ErrUnavailable) {
		return again, seen.problem // it says nothing about the directory
	}
	seen.shared = pool.Spec.Devices == nil && sharesFileSystem(a.Base.Dir, a.kubeletFile)
	if err := a.reportReserved(ctx, seen.extents, volumes.Items); err != nil {
		log.FromContext(ctx).Error(err, "trying again at the next check")
	}
	old := findNodeEntry(pool, a.Base.Node)
	now := buildNodeEntry(cfg, old.PoolID, seen, volumes.Items)
	if !worthReporting(old, now) {
		return again, nil
	}
	return again, a.reportNode(ctx, pool, now)
}

// observePool opens the directory when it is not open, and closes it when it is no
// longer the one that was opened.
func (a *Agent) observePool(ctx context.Context, pool *v1alpha1.StoragePool, volumes []v1alpha1.Volume) observation {
	t := desiredDisks(pool, a.Base.Node, volumes)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.engine == nil {
		if err := a.openLocked(ctx, volumes); err != nil {
			a.Gate.Refuse(err)
			return observation{problem: err, disks: t.Before.Disks}
		}
	}
	o := a.engine.observe(ctx, t)
	if errors.Is(o.problem, ioc.ErrForeign) {
		a.Gate.Refuse(o.problem)
		_ = a.engine.Close()
		a.engine = nil
	} else {
		a.Gate.Admit(a.engine) // not before its disks are known
	}
	return o
}

func (a *Agent) openLocked(ctx context.Context, volumes []v1alpha1.Volume) error {
	pool := new(v1alpha1.StoragePool)
	if err := a.Fresh.Get(ctx, client.ObjectKey{Name: a.Base.Pool}, pool); err != nil {
		return &ioc.Error{Code: ioc.CodeUnavailable, Object: "StoragePool " + a.Base.Pool,
			Detail: "cannot be read, so it is not known which disk is the right one; see the API server", Cause: err}
	}
	engine, err := openDirectory(ctx, buildFileConfig(a.Base, pool, volumes), pool.Spec.Engine)
	if err != nil {
		return a.addReplaceAdvice(err, findNodeEntry(pool, a.Base.Node).PoolID)
	}
	a.engine = a.buildStack(engine, pool.Spec)
	return nil
}

// addReplaceAdvice adds the next step to the error about a disk that may have been replaced on
// purpose.
func (a *Agent) addReplaceAdvice(err error, recordedID string) error {
	var e *ioc.Error
	if !errors.As(err, &e) || e.Code != ioc.CodeForeign {
		return err
	}
	if recordedID == "" {
		recordedID = a.Base.Node
	}
	way := *e
	way.Detail += fmt.Sprintf("; if the disk is permanently lost, put an empty one there and run: kubectl annotate storagepool %s %s=%s",
		a.Base.Pool, AnnotationReplaceDisk, recordedID)
	return &way
}

// reportNode writes the node's entry, and emits an event when it has a new problem.
func (a *Agent) reportNode(ctx context.Context, pool *v1alpha1.StoragePool, now v1alpha1.PoolNode) error {
	old := findNodeEntry(pool, now.Name)
	status := map[string]any{"nodes": []v1alpha1.PoolNode{now}}
	if err := applyStatus(ctx, a.Client, pool, ownedStatus{manager: fieldManager("ioc-" + a.Base.Node), status: status}); err != nil {
		return fmt.Errorf("StoragePool %s: report node %s: %w", pool.Name, now.Name, err)
	}
	a.recordDiskEvents(pool, old, now)
	if now.Reason != old.Reason && now.Reason != ReasonReady {
		a.Events.Eventf(pool, corev1.EventTypeWarning, now.Reason, "node %s: %s", now.Name, now.Message)
	}
	return nil
}

// Close closes the directory; the gate must not be served any more.
func (a *Agent) Close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.engine == nil {
		return nil
	}
	engine := a.engine
	a.engine = nil
	return engine.Close()
}
