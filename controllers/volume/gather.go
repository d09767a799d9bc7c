package volume

import (
	"context"
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/uninstall"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// State is everything a decision about one Volume depends on.
type State struct {
	Now    time.Time
	Volume *v1alpha1.Volume
	// Pools and Nodes are the cache's own: read only.
	Pools []v1alpha1.StoragePool
	Nodes []corev1.Node
	// Placing says that Room has every placement made so far: only then may a place be chosen.
	Placing bool
	Room    Room
	// Others are Volumes whose space counts in addition to Room.
	Others []v1alpha1.Volume
	// ServiceRefusal is why the API server has refused a Service of the volume in the last pass.
	ServiceRefusal string
	// ClaimGone says that the volume's claim does not exist. It is gathered with Past.
	ClaimGone bool
	Past      Past
	// HostAddress is the target's address as an attached node has got it; empty when not known.
	HostAddress string
	// Updating is how many other volumes have their turn to be updated.
	Updating int
	// Consumed has no effect.
	//
	// Deprecated: Drains treat used and unused volumes alike. Do not set it.
	Consumed bool

	// The volume's own objects, by name.
	Deployments map[string]appsv1.Deployment
	Services    map[string]corev1.Service
	Budget      *policyv1.PodDisruptionBudget
	Pods        []corev1.Pod

	// Secret has the size of each key of the volume's authentication Secret;
	// nil when there is none.
	Secret map[string]int

	// Keys describes the Secret of a volume whose nodes authenticate.
	Keys Keys
	// Peers has the key of the volume's target and replicas.
	Peers Peers
	// Source is what the volume copies, if it is a copy that still reads from it.
	Source Source

	// PV is the PersistentVolume of the volume, of several the one that
	// keeps its data. Snapshots are the names of its Snapshots. Uninstalling
	// says that the Volume kind itself is being deleted. All three are
	// gathered for deleted Volumes only.
	PV           *corev1.PersistentVolume
	Snapshots    []string
	Uninstalling bool

	diskKeys    diskKeys
	neighbors   neighbors
	expiry      expiry
	reclaimable reclaimable
}

// Snapshot is the former name of State.
//
// Deprecated: Use State.
type Snapshot = State

// gatherer reads from the cache, and from the API server where stale data would do harm.
type gatherer struct {
	cache     client.Reader
	api       client.Reader
	namespace string
}

func (g gatherer) gather(ctx context.Context, name string) (*State, error) {
	s := &State{Now: time.Now(), Volume: &v1alpha1.Volume{}}
	if err := g.cache.Get(ctx, client.ObjectKey{Name: name}, s.Volume); err != nil {
		return nil, err
	}
	for _, read := range []func(context.Context, *State) error{g.readNodesAndPools, g.readOwnedObjects, g.readCHAPSecret, g.readNodeKeys, g.readPeerSecret, g.readDiskKeys, g.readSource, g.readDeletionBlockers, g.readNeighbors} {
		if err := read(ctx, s); err != nil {
			return nil, fmt.Errorf("gather for volume %s: %w", name, err)
		}
	}
	return s, nil
}

func (g gatherer) readNodesAndPools(ctx context.Context, s *State) error {
	var nodes corev1.NodeList
	if err := g.cache.List(ctx, &nodes, client.UnsafeDisableDeepCopy); err != nil {
		return err
	}
	s.Nodes = nodes.Items
	var pools v1alpha1.StoragePoolList
	if err := g.cache.List(ctx, &pools, client.UnsafeDisableDeepCopy); err != nil {
		return err
	}
	s.Pools = pools.Items
	return nil
}

func (g gatherer) readOwnedObjects(ctx context.Context, s *State) error {
	mine := []client.ListOption{client.InNamespace(g.namespace), client.MatchingFields{indexVolume: s.Volume.Name}}
	var deployments appsv1.DeploymentList
	var services corev1.ServiceList
	var pods corev1.PodList
	for _, list := range []client.ObjectList{&deployments, &services, &pods} {
		if err := g.cache.List(ctx, list, mine...); err != nil {
			return err
		}
	}
	s.Deployments = map[string]appsv1.Deployment{}
	for _, d := range deployments.Items {
		s.Deployments[d.Name] = d
	}
	s.Services = map[string]corev1.Service{}
	for _, svc := range services.Items {
		s.Services[svc.Name] = svc
	}
	s.Pods = pods.Items
	if err := g.readByName(ctx, s); err != nil {
		return err
	}
	if err := g.readHostAddress(ctx, s); err != nil {
		return err
	}
	return g.readPast(ctx, s)
}

// needsPlacement reports whether a place may have to be chosen.
func (s *State) needsPlacement() bool {
	p := &pass{State: s, want: &s.Volume.Status}
	if !p.stays() {
		return false
	}
	keep := 0
	for _, r := range s.Volume.Status.Replicas {
		if r.Leaving == "" && p.lost(r) == "" {
			keep++
		}
	}
	return keep < int(s.Volume.Spec.Replicas) || p.mover() != "" || s.replaces()
}

// readDeletionBlockers reads past the cache: data must not be deleted because a PersistentVolume or
// a Snapshot is too new. Nothing blocks a deletion once extents are being released.
func (g gatherer) readDeletionBlockers(ctx context.Context, s *State) error {
	if s.Volume.DeletionTimestamp == nil || s.Volume.Releasing() {
		return nil
	}
	pvs, err := g.listPersistentVolumes(ctx, s.Volume.Name)
	if err != nil {
		return err
	}
	s.PV = findKeepingPV(pvs)
	var all v1alpha1.SnapshotList
	if err := g.api.List(ctx, &all); err != nil {
		return err
	}
	for _, x := range all.Items {
		if x.Spec.Volume == s.Volume.Name {
			s.Snapshots = append(s.Snapshots, x.Name)
		}
	}
	s.Uninstalling, err = uninstall.Of(ctx, g.api, "volumes")
	return err
}

// listPersistentVolumes reads the PersistentVolumes of a Volume from the API server, not from the cache.
func (g gatherer) listPersistentVolumes(ctx context.Context, volume string) ([]corev1.PersistentVolume, error) {
	var all corev1.PersistentVolumeList
	if err := g.api.List(ctx, &all); err != nil {
		return nil, fmt.Errorf("list PersistentVolumes: %w", err)
	}
	return pv.Of(all.Items, volume), nil
}
