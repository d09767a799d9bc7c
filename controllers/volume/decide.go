package volume

import (
	"errors"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/conditions"
	"github.com/cask-storage/cask/controllers/internal/repair"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/internal/rules/placement"
)

// retryPlacement is how often a volume without a place is tried again, besides
// whenever a pool or node changes.
const retryPlacement = time.Minute

// retryConflict gives the cache time to see the write that caused a conflict.
const retryConflict = 200 * time.Millisecond

// Event is something to tell people about the Volume.
type Event struct {
	Warning         bool
	Reason, Message string
}

// Plan is what one pass does, in this order; an empty one is a volume that is
// as it should be.
type Plan struct {
	Finalize *bool                  // add (true) or remove (false) the finalizer
	Status   *v1alpha1.VolumeStatus // recorded before anything below is done
	Create   []client.Object
	Update   []client.Object
	Delete   []client.Object
	Events   []Event
	Turn     bool          // the volume gets its turn to be updated, or to wake
	Again    time.Duration // look again after; 0 waits for a change

	stop        []client.Object // deleted in the foreground, after Delete
	roomOn      []string        // nodes whose room the plan depends on, besides those of new replicas
	queuedOn    []string        // nodes on which a new volume waits for its turn to start
	resizes     []resize        // only with roomOn
	edits       []repair.Edit   // undone after the rest
	keepAddress *corev1.Service // the one of Create that must not get another address
	purges      []purge         // of this volume, or of others for their space
	needsSpace  bool            // the plan depends on State.reclaimable
	replicas    string          // a new value of v1alpha1.AnnotationReplicas, written last
}

// pass is the working state of one decision.
type pass struct {
	*State
	settings resources.Settings
	want     *v1alpha1.VolumeStatus
	found    *conditions.Set
	plan     Plan
}

// wantedVolume returns a shallow copy of the Volume with the status that the pass has decided so far.
func (p *pass) wantedVolume() *v1alpha1.Volume {
	return &v1alpha1.Volume{ObjectMeta: p.Volume.ObjectMeta, Spec: p.Volume.Spec, Status: *p.want}
}

// Decide is the whole of the operator's policy for a Volume. Pure.
func Decide(s *State, settings resources.Settings) (Plan, error) {
	p := &pass{State: s, settings: settings, want: s.Volume.Status.DeepCopy(), found: conditions.New()}
	if err := p.decide(); err != nil {
		return Plan{}, err
	}
	if err := p.recordReplicas(); err != nil {
		return Plan{}, err
	}
	p.guardPods()
	if len(p.want.Replicas) == 0 {
		p.reportUnadopted()
	}
	p.finishPlan()
	return p.plan, nil
}

func (p *pass) decide() error {
	if p.Volume.DeletionTimestamp != nil && p.decideDeletion() {
		return nil
	}
	if p.reviewBin() {
		return nil
	}
	p.trackProvisioning()
	if p.Volume.DeletionTimestamp == nil && !controllerutil.ContainsFinalizer(p.Volume, v1alpha1.FinalizerData) {
		p.plan.Finalize = new(true)
		return nil
	}
	if !p.recoverReplicas() || p.removeAbandoned() || !p.recoverSource() {
		return nil
	}
	p.checkAcceptedLoss()
	p.checkCHAPSecret()
	p.reconcileNodeKeys()
	p.reconcileEncryption()
	p.reviewSleepingReplicas()
	if placed, err := p.placeReplicas(); !placed || err != nil {
		return err
	}
	if !p.reconcileSleep() {
		return nil
	}
	return p.reconcileObjects()
}

// routineReasons get no event: they occur when a volume starts or sleeps, or its target moves.
var routineReasons = []string{v1alpha1.ReasonSearchingPools, reasonWaitsForSource, reasonPodMissing, reasonStarting, reasonMakingKeys, reasonIOWaits, reasonUpdating, reasonWaitsForTurn, reasonUpdated, reasonAsleep, reasonWaking, v1alpha1.ReasonQueued}

// finishPlan turns findings into conditions, a status write and events.
func (p *pass) finishPlan() {
	if p.want.State == "" {
		p.want.State = v1alpha1.VolumePending
	}
	for _, c := range p.found.Apply(&p.want.Conditions, p.Volume.Generation) {
		if slices.Contains(routineReasons, c.Reason) {
			continue
		}
		p.plan.Events = append(p.plan.Events, Event{Warning: c.Status != metav1.ConditionTrue, Reason: c.Reason, Message: c.Message})
	}
	members.RefineState(p.want)
	if !equalStatus(p.want, &p.Volume.Status) {
		p.plan.Status = p.want
	}
}

// placeReplicas places the replicas of a new volume, and maintains those of an existing one. It
// reports whether the status already had replicas.
func (p *pass) placeReplicas() (bool, error) {
	if len(p.want.Replicas) > 0 {
		return true, p.reconcileMembers()
	}
	if p.Volume.DeletionTimestamp != nil {
		return false, nil
	}
	if !p.Placing {
		return false, nil
	}
	placed, err := p.chooseSites(p.buildDemand())
	var refused *Unplaced
	if errors.As(err, &refused) && p.ClaimGone && p.Past.Evidence == "" {
		p.plan.Delete = append(p.plan.Delete, p.Volume)
		p.plan.Events = append(p.plan.Events, Event{Reason: "ClaimGone", Message: fmt.Sprintf(
			"claim %s was deleted before volume %s could be placed; the volume never had any data and is deleted too", p.Volume.Spec.Claim, p.Volume.Name)})
		return false, nil
	}
	if errors.As(err, &refused) {
		p.reclaimSpace(p.buildDemand(), refused)
		p.finding(v1alpha1.ConditionPlaced, metav1.ConditionFalse, refused.Reason, refused.Message)
		p.again(retryPlacement)
		return false, nil
	}
	if err != nil || p.queueForStart(placed) {
		return false, err
	}
	return false, p.addFirstReplicas(placed) // what was chosen is recorded before it is built on
}

// built reports whether the volume owns a Deployment or Service. None is created before the
// placement is in the status.
func (p *pass) built() bool {
	for _, d := range p.Deployments {
		if metav1.IsControlledBy(&d, p.Volume) {
			return true
		}
	}
	for _, svc := range p.Services {
		if metav1.IsControlledBy(&svc, p.Volume) {
			return true
		}
	}
	return false
}

func (p *pass) buildDemand() Demand {
	return Demand{
		Volume:    p.Volume.Name,
		Size:      p.Volume.Spec.Size.String(),
		Replicas:  int(p.Volume.Spec.Replicas),
		Least:     placement.Least(&p.Volume.Spec),
		Extent:    extentOf(p.Volume),
		Preferred: p.Volume.Spec.PreferredNode,
		Zones:     p.Volume.Spec.Zones,
		Node:      p.Volume.PinnedNode(),
	}
}

func (p *pass) listAllowedSites(d Demand) ([]Site, error) {
	pools, err := matchingPools(p.Volume, p.Pools)
	if err != nil {
		return nil, err
	}
	all, err := p.listSites(pools)
	if err != nil {
		return nil, err
	}
	return d.selectSites(all)
}

func (p *pass) chooseSites(d Demand) ([]Site, error) {
	all, err := p.listAllowedSites(d)
	if err != nil {
		return nil, err
	}
	placed, err := Place(d, all)
	if err != nil {
		return nil, err
	}
	return placed, p.checkAddresses(len(placed))
}

// addFirstReplicas records the first replicas, which vote from the start. A later one votes once
// the target has brought it in sync.
func (p *pass) addFirstReplicas(places []Site) error {
	meta.RemoveStatusCondition(&p.want.Conditions, v1alpha1.ConditionPlaced) // startedAt needs a new time, also if it stays False
	for _, s := range places {
		p.want.Voters = append(p.want.Voters, p.place1(s))
	}
	return p.reconcileMembers() // says what has no place yet
}

func (p *pass) finding(typ string, status metav1.ConditionStatus, reason, message string) {
	p.found.Add(metav1.Condition{Type: typ, Status: status, Reason: reason, Message: message})
}

// reconcileObjects creates and updates the volume's own objects, each kind once its prerequisites
// exist.
func (p *pass) reconcileObjects() error {
	p.reconcileServices()
	p.reportRefusedService()
	p.reportReachable()
	restore{p}.reconcileService()
	keyed := p.reconcilePeerKey()
	if p.want.Target.Address == "" || slices.ContainsFunc(p.want.Replicas, p.votesWithoutAddress) {
		return nil
	}
	if !equalStatus(p.want, &p.Volume.Status) {
		return nil // addresses first
	}
	p.reconcileBudget()
	p.tearDownLeftReplicas()
	p.removeLeftovers()
	if keyed {
		restore{p}.reconcileMover()
		p.reconcileDeployments()
		p.readmitReplicas()
		p.stopReadmittedReplicas()
	}
	p.resizePods()
	p.reportPodStatus()
	return nil
}

// votesWithoutAddress reports whether the pods must wait for a replica's Service. The volume
// serves without the other replicas, whose Services may never exist.
func (p *pass) votesWithoutAddress(r v1alpha1.VolumeReplica) bool {
	return r.Address == "" && members.Votes(p.want, r)
}

func (p *pass) reconcileBudget() {
	want := p.settings.Budget(p.Volume, p.evictions())
	switch {
	case p.Budget == nil:
		p.plan.Create = append(p.plan.Create, want)
	case p.Budget.Annotations[resources.AnnotationHash] != want.Annotations[resources.AnnotationHash]:
		have := p.Budget.DeepCopy()
		have.Annotations, have.Spec = want.Annotations, want.Spec
		p.plan.Update = append(p.plan.Update, have)
	default:
		p.undoEdits(p.Budget, want)
	}
}

// inUse returns the replicas that have not left the volume.
func (p *pass) inUse() []v1alpha1.VolumeReplica {
	return slices.DeleteFunc(slices.Clone(p.want.Replicas), func(r v1alpha1.VolumeReplica) bool { return members.Left(p.want, r) })
}

func (p *pass) replicaDeployment(r v1alpha1.VolumeReplica) *appsv1.Deployment {
	i := slices.IndexFunc(p.Pools, func(sp v1alpha1.StoragePool) bool { return sp.Name == r.Pool })
	if i < 0 {
		p.finding(v1alpha1.ConditionPodsReady, metav1.ConditionFalse, "PoolMissing", fmt.Sprintf(
			"replica %s on %s needs StoragePool %s, which does not exist; create it again with the same directory", r.ID, r.Node, r.Pool))
		return nil
	}
	have := p.Deployments[resources.ReplicaName(p.Volume.Name, r.ID)]
	e, _ := poolNode(&p.Pools[i], r.Node)
	return p.settings.Tolerating(p.Pools[i]).Replica(p.Volume, r, resources.Sight{Directory: p.Pools[i].Spec.Directory, Own: e.Handles || resources.SeesOwn(&have)})
}

// poolNode is a node's entry in a pool's status.
func poolNode(p *v1alpha1.StoragePool, node string) (v1alpha1.PoolNode, bool) {
	for _, e := range p.Status.Nodes {
		if e.Name == node {
			return e, true
		}
	}
	return v1alpha1.PoolNode{}, false
}

func (p *pass) isServing() bool {
	return p.want.State == v1alpha1.VolumeHealthy || p.want.State == v1alpha1.VolumeDegraded
}
