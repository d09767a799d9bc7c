package replication

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/authority/kube"
	"github.com/cask-storage/cask/controllers/internal/apitest"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/controllers/internal/scheme"
	"github.com/cask-storage/cask/controllers/snapshot"
	"github.com/cask-storage/cask/deploy/manifests"
	"github.com/cask-storage/cask/internal/app/moverd"
	"github.com/cask-storage/cask/internal/app/targetd"
	"github.com/cask-storage/cask/internal/app/targetd/frontend"
	"github.com/cask-storage/cask/internal/backup/orders"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/sys/repotest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replica"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/memstore"
	"github.com/cask-storage/cask/pkg/target"
)

// cluster has a real API server with Cask's roles and policies, the real reconcilers of Replications
// and Snapshots, real movers, targets and replicas. The replicas keep their data in memory. It acts
// the kubelet, the provisioner, the resizer and the snapshot controller.
type cluster struct {
	client.Client
	t   *testing.T
	cfg *rest.Config
	log *slog.Logger

	mu      sync.Mutex
	volumes map[string]*realVolume
	movers  map[string]*realMover
}

// process is a goroutine that stands for a pod.
type process struct {
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

func (c *cluster) start(run func(context.Context)) *process {
	ctx, cancel := context.WithCancel(c.t.Context())
	p := &process{cancel: cancel}
	p.wg.Go(func() { run(ctx) }) // ends with ctx
	c.t.Cleanup(p.wg.Wait)
	return p
}

func (p *process) stop() {
	p.cancel()
	p.wg.Wait()
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func as(cfg *rest.Config, account string) *rest.Config {
	cfg = rest.CopyConfig(cfg)
	cfg.Impersonate = rest.ImpersonationConfig{UserName: "system:serviceaccount:" + v1alpha1.Namespace + ":" + account, Groups: []string{"system:authenticated"}}
	return cfg
}

func startCluster(t *testing.T) *cluster {
	cfg, admin := apitest.Start(t)
	c := &cluster{Client: admin, t: t, cfg: cfg, log: slog.New(slog.DiscardHandler), volumes: map[string]*realVolume{}, movers: map[string]*realMover{}}
	if testing.Verbose() {
		c.log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
	for _, file := range []string{"cask-operator.yaml", "crd/snapshots/snapshot.storage.k8s.io_volumesnapshots.yaml"} {
		text, err := os.ReadFile(filepath.Join(repotest.FindRoot(), "deploy", file))
		c.must(err)
		objects, err := manifests.Parse(text)
		c.must(err)
		for _, o := range objects {
			c.must(client.IgnoreAlreadyExists(c.Create(t.Context(), o)))
		}
	}
	apitest.ForbidDenials(t, cfg)
	ctrl.SetLogger(logr.FromSlogHandler(c.log.Handler()))
	everywhere := cache.ByObject{Namespaces: map[string]cache.Config{cache.AllNamespaces: {}}}
	mgr, err := ctrl.NewManager(as(cfg, "cask-operator"), ctrl.Options{
		Scheme: scheme.New(), Metrics: server.Options{BindAddress: "0"}, Controller: config.Controller{SkipNameValidation: new(true)},
		Cache: cache.Options{DefaultNamespaces: map[string]cache.Config{v1alpha1.Namespace: {}},
			ByObject: map[client.Object]cache.ByObject{&v1alpha1.Replication{}: everywhere, &corev1.PersistentVolumeClaim{}: everywhere}},
	})
	c.must(err)
	//nolint:staticcheck // as the operator
	r := &Reconciler{Client: mgr.GetClient(), API: mgr.GetAPIReader(), Events: mgr.GetEventRecorderFor("test"), Settings: resources.DefaultSettings(), network: c}
	c.must(errors.Join(r.SetupWithManager(mgr), (&snapshot.Reconciler{Client: r.Client, API: r.API}).SetupWithManager(mgr)))
	c.start(func(ctx context.Context) {
		if err := mgr.Start(ctx); err != nil {
			t.Error(err)
		}
	})
	c.start(c.act)
	return c
}

// act does the work of Kubernetes and of the CSI driver until ctx ends. It repeats what fails.
func (c *cluster) act(ctx context.Context) {
	for {
		if err := errors.Join(c.provision(ctx), c.runMovers(ctx), c.takeVolumeSnapshots(ctx)); err != nil && ctx.Err() == nil {
			c.t.Log(err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(300 * time.Millisecond):
		}
	}
}

func (c *cluster) mover(s *corev1.Service) moverPlace {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m := c.movers[s.Name]; m != nil {
		return m.place
	}
	return moverPlace{orders: "127.0.0.1:0"}
}

func (c *cluster) snapshots(v *v1alpha1.Volume) string { return c.volume(v.Name).config.Snapshots }

func (c *cluster) volume(name string) *realVolume {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.volumes[name]
}

// findPorts returns the first of some free ports. They are below those that the kernel hands out.
func findPorts(count int) int {
	for {
		first, free := 20000+rand.N(10000), 0
		for i := range count {
			if l, err := net.Listen("tcp", loopback(first+i)); err == nil && l.Close() == nil {
				free++
			}
		}
		if free == count {
			return first
		}
	}
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

type realMover struct {
	*process
	place  moverPlace
	config moverd.Config
}

func (c *cluster) runMovers(ctx context.Context) error {
	var all appsv1.DeploymentList
	err := c.List(ctx, &all, client.HasLabels{v1alpha1.LabelReplication})
	for i := range all.Items {
		if d := &all.Items[i]; err == nil && c.mover(&corev1.Service{ObjectMeta: d.ObjectMeta}).host == "" {
			err = c.startMover(ctx, d)
		}
	}
	return err
}

// startMover runs the pod of a Deployment, with its arguments and Secrets.
func (c *cluster) startMover(ctx context.Context, d *appsv1.Deployment) error {
	pod, root := d.Spec.Template.Spec, c.t.TempDir()
	for _, mount := range pod.Containers[0].VolumeMounts {
		for _, v := range pod.Volumes {
			if v.Name != mount.Name {
				continue
			}
			if err := c.mountSecret(ctx, v.Secret.SecretName, filepath.Join(root, mount.MountPath)); err != nil {
				return err
			}
		}
	}
	f := flag.NewFlagSet("", flag.ContinueOnError)
	config, err := moverd.Parse(f, pod.Containers[0].Args[:3])
	if err != nil {
		return err
	}
	first := findPorts(5)
	var task orders.Task
	if err := jsonEdit(&config.Task, &task, func() { task.Orders, task.Host, task.Port = loopback(first), "127.0.0.1", first+1 }); err != nil {
		return err
	}
	config.Secrets, config.Log = filepath.Join(root, mover.Root), c.log
	m := &realMover{config: config, place: moverPlace{host: task.Host, port: task.Port, orders: task.Orders}}
	c.runMover(m)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.movers[d.Name] = m
	return nil
}

func (c *cluster) runMover(m *realMover) {
	m.process = c.start(func(ctx context.Context) {
		if report := moverd.Run(ctx, m.config); report.Failed() && ctx.Err() == nil {
			c.t.Errorf("the mover has ended: %s", report.Message)
		}
	})
}

func (c *cluster) mountSecret(ctx context.Context, name, dir string) error {
	var secret corev1.Secret
	err := errors.Join(c.Get(ctx, client.ObjectKey{Namespace: v1alpha1.Namespace, Name: name}, &secret), os.MkdirAll(dir, 0o700))
	for key, value := range secret.Data {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, key), value, 0o600))
	}
	return err
}

// device is what a target gives to its frontend.
type device interface {
	target.Snapshotter
	Session() (history.Epoch, bool, <-chan struct{})
	Device(history.Epoch) block.Device
	Size() uint64
	ReadSnapshot(ctx context.Context, seq history.Seq, p []byte, off uint64) error
}

type realVolume struct {
	config targetd.Config

	mu        sync.Mutex
	target    *process
	authority *kube.Volume
	device    device
}

// tapped lets the test do I/O in the place of a host.
type tapped struct {
	*kube.Volume
	of *realVolume
}

func (v tapped) Snapshots(ctx context.Context, t target.Snapshotter) {
	v.of.mu.Lock()
	v.of.device = t.(device)
	v.of.mu.Unlock()
	v.Volume.Snapshots(ctx, t)
}

type inMemory struct{}

func (inMemory) Open() (store.Store, error) { return nil, store.ErrNotFound }

func (inMemory) Create(size uint64) (store.Store, error) {
	return memstore.New(memstore.Options{Size: size}), nil
}

func (c *cluster) provision(ctx context.Context) error {
	var all corev1.PersistentVolumeClaimList
	err := c.List(ctx, &all)
	for i := range all.Items {
		pvc, v := &all.Items[i], new(v1alpha1.Volume)
		size := *pvc.Spec.Resources.Requests.Storage()
		switch {
		case err != nil:
		case pvc.Spec.VolumeName == "":
			err = c.bind(ctx, pvc, size)
		case awaitsNode(pvc):
		case c.Get(ctx, client.ObjectKey{Name: pvc.Spec.VolumeName}, v) == nil && v.Spec.Size.Cmp(size) < 0:
			v.Spec.Size = size
			if err = c.Update(ctx, v); err == nil && v.Spec.Attachment == nil {
				pvc.Status.AllocatedResourceStatuses = nodeResizePending
				err = c.Status().Update(ctx, pvc)
			}
		}
	}
	return err
}

func (c *cluster) bind(ctx context.Context, pvc *corev1.PersistentVolumeClaim, size resource.Quantity) error {
	name := "pvc-" + string(pvc.UID)
	if c.volume(name) == nil {
		bound := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PersistentVolumeSpec{
			AccessModes: pvc.Spec.AccessModes, Capacity: pvc.Spec.Resources.Requests, ClaimRef: &corev1.ObjectReference{Namespace: pvc.Namespace, Name: pvc.Name, UID: pvc.UID},
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: v1alpha1.DriverName, VolumeHandle: name}}}}
		if err := errors.Join(c.createVolume(ctx, name, size), c.Create(ctx, bound)); err != nil {
			return err
		}
	}
	pvc.Spec.VolumeName = name
	metav1.SetMetaDataAnnotation(&pvc.ObjectMeta, "volume.kubernetes.io/storage-provisioner", v1alpha1.DriverName)
	if err := c.Update(ctx, pvc); err != nil {
		return err
	}
	pvc.Status = corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimBound, Capacity: pvc.Spec.Resources.Requests}
	return c.Status().Update(ctx, pvc)
}

func (c *cluster) createVolume(ctx context.Context, name string, size resource.Quantity) error {
	v := &v1alpha1.Volume{Spec: v1alpha1.VolumeSpec{Size: size, Replicas: 1},
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{v1alpha1.AnnotationUnused: v1alpha1.UnusedYet}}}
	keys := peer.Keys{Dir: c.t.TempDir()}
	l, err := net.Listen("tcp", loopback(0))
	if err := errors.Join(err, c.Create(ctx, v)); err != nil {
		return err
	}
	v.Status = v1alpha1.VolumeStatus{Voters: []string{"r0"}, Replicas: []v1alpha1.VolumeReplica{{ID: "r0", Node: "n", Pool: "p", Address: l.Addr().String()}}}
	err = errors.Join(c.Status().Update(ctx, v), c.Create(ctx, resources.DefaultSettings().PeerSecret(v, peer.NewKey())), c.mountSecret(ctx, v1alpha1.PeerSecretName(name), keys.Dir))
	c.start(func(ctx context.Context) {
		_ = replica.NewServer(replica.Config{Identity: replica.Identity{Volume: name, Replica: "r0"}, Backing: inMemory{}, Keys: keys, Log: c.log}).Serve(ctx, l)
	})
	running := &realVolume{config: targetd.Config{Volume: name, Keys: keys, Frontend: frontend.NVMe, Listen: loopback(0), Snapshots: loopback(findPorts(1)), Log: c.log}}
	c.mu.Lock()
	c.volumes[name] = running
	c.mu.Unlock()
	return errors.Join(err, c.startTarget(running))
}

func (c *cluster) startTarget(v *realVolume) error {
	pod := v.config.Volume + "-ctrl-0"
	authority, err := kube.New(kube.Options{Config: apitest.InPod(as(c.cfg, "cask-target"), pod, "n"), Volume: v.config.Volume, Pod: pod, Node: "n", Log: c.log})
	if err != nil {
		return err
	}
	config := v.config
	config.Authority, config.Keeper, config.Reporter, config.Cluster, config.Refused = authority, authority, authority, tapped{authority, v}, kube.ErrNotAdmitted
	v.mu.Lock()
	defer v.mu.Unlock()
	v.authority, v.device = authority, nil
	v.target = c.start(func(ctx context.Context) {
		if err := targetd.Run(ctx, config); err != nil && ctx.Err() == nil {
			c.t.Errorf("the target of %s has ended: %v", config.Volume, err)
		}
	})
	return nil
}

// takeVolumeSnapshots gives each VolumeSnapshot a Snapshot of its name.
func (c *cluster) takeVolumeSnapshots(ctx context.Context) error {
	var all unstructured.UnstructuredList
	all.SetGroupVersionKind(kindVolumeSnapshot.GroupVersion().WithKind("VolumeSnapshotList"))
	err := c.List(ctx, &all)
	for i := range all.Items {
		o, pvc := &all.Items[i], new(corev1.PersistentVolumeClaim)
		claim, _, _ := unstructured.NestedString(o.Object, "spec", "source", "persistentVolumeClaimName")
		if o.Object["status"] != nil || c.Get(ctx, client.ObjectKey{Namespace: o.GetNamespace(), Name: claim}, pvc) != nil {
			continue
		}
		x := &v1alpha1.Snapshot{ObjectMeta: metav1.ObjectMeta{Name: o.GetName()}, Spec: v1alpha1.SnapshotSpec{Volume: pvc.Spec.VolumeName}}
		if c.Get(ctx, client.ObjectKeyFromObject(x), x) != nil {
			err = errors.Join(err, c.Create(ctx, x))
		} else if x.Taken() {
			o.Object["status"] = map[string]any{"readyToUse": true}
			err = errors.Join(err, c.Status().Update(ctx, o))
		}
	}
	if err != nil {
		return fmt.Errorf("VolumeSnapshots: %w", err)
	}
	return nil
}
