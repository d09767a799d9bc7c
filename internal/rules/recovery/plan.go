package recovery

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/inspection"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// State is what the cluster and its disks have.
type State struct {
	Nodes             []corev1.Node
	Pools             []v1alpha1.StoragePool
	Volumes           []v1alpha1.Volume
	Snapshots         []v1alpha1.Snapshot
	PersistentVolumes []corev1.PersistentVolume
	Claims            []corev1.PersistentVolumeClaim
	// Extents are those of Orphans, with their reports.
	Extents []Extent
}

// Extent is an extent that no Volume lists.
type Extent struct {
	v1alpha1.UnlistedExtent
	Node, Pool string
	Report     inspection.Report
}

// Name is the name of the extent in its pool.
func (x *Extent) Name() string { return x.Volume + "-" + x.Replica }

// Options are a person's choices.
type Options struct {
	// Only has names of volumes, or of their claims as NAMESPACE/NAME. Empty: all volumes.
	Only []string
	// Claims gives volumes other claims than they had. The zero value stands for none.
	Claims map[string]types.NamespacedName
	// Without has extents and replicas that count as lost, as VOLUME-rN or VOLUME-rN@NODE.
	Without    []string
	AcceptLoss bool
}

// Action is what is done with a volume.
type Action string

// The actions.
const (
	Recover Action = "Recover" // its objects are created
	Revive  Action = "Revive"  // it continues without its lost voters
	Skip    Action = "Skip"    // nothing, and nothing needs to be done
	Blocked Action = "Blocked" // nothing, until a person has decided
)

// Plan is what a recovery would do. Its JSON is the output of kubectl cask recover.
type Plan struct {
	Volumes []*Volume `json:"volumes"`
	// Unsearched names the nodes and disks that may have further extents, and why.
	Unsearched []string `json:"unsearched,omitempty"`
	// Commands let the pools take back the disks of an earlier cluster.
	Commands []string `json:"commands,omitempty"`
}

// Volume is the plan for one volume.
type Volume struct {
	Name   string `json:"name"`
	Action Action `json:"action"`
	Reason string `json:"reason,omitempty"` // of Skip and Blocked, with the next step
	Size   string `json:"size,omitempty"`
	// Claim is the claim that it gets or has, and FormerClaim the one that its extents name.
	Claim       string `json:"claim,omitempty"`
	FormerClaim string `json:"formerClaim,omitempty"`
	// ClaimTaken says that the volume is blocked only by the name of its claim.
	ClaimTaken bool        `json:"claimTaken,omitempty"`
	Loss       string      `json:"loss,omitempty"` // what may be lost
	Notes      []string    `json:"notes,omitempty"`
	Replicas   []Replica   `json:"replicas,omitempty"`
	Snapshots  []*Snapshot `json:"snapshots,omitempty"`

	// Object is the Volume to create, or the one that exists. For Revive it has the new status.
	Object  *v1alpha1.Volume `json:"-"`
	Binding *pv.Binding      `json:"-"` // nil: no claim is created
	// Known is the value of v1alpha1.AnnotationReplicas.
	Known v1alpha1.KnownReplicas `json:"-"`
}

// Replica is an extent, or a replica of a volume that is revived.
type Replica struct {
	Extent string `json:"extent"` // as in v1alpha1.AnnotationAdopt
	Used   bool   `json:"used"`
	Detail string `json:"detail"`
}

// Snapshot is a snapshot that gets its objects back.
type Snapshot struct {
	Name           string `json:"name"`
	Handle         string `json:"handle"`
	VolumeSnapshot string `json:"volumeSnapshot,omitempty"` // NAMESPACE/NAME

	Object     *v1alpha1.Snapshot          `json:"-"`
	VolumeMode corev1.PersistentVolumeMode `json:"-"` // of its claim; empty: unknown
}

// Acts reports whether the plan changes the volume.
func (v *Volume) Acts() bool { return v.Action == Recover || v.Action == Revive }

// block keeps the first reason.
func (v *Volume) block(format string, args ...any) {
	if v.Acts() {
		v.Action, v.Reason = Blocked, fmt.Sprintf(format, args...)
	}
}

func (v *Volume) note(format string, args ...any) {
	v.Notes = append(v.Notes, fmt.Sprintf(format, args...))
}

// Decide makes the plan. It fails if an option names something that does not exist.
func Decide(s *State, o Options) (*Plan, error) {
	byVolume := map[string][]Extent{}
	for _, x := range s.Extents {
		byVolume[x.Volume] = append(byVolume[x.Volume], x)
	}
	p := planner{State: s, Options: o, index: newIndex(s), given: map[types.NamespacedName]bool{}}
	for _, name := range slices.Sorted(maps.Keys(byVolume)) {
		p.found = append(p.found, p.planVolume(name, byVolume[name]))
	}
	p.linkCopies()
	p.shareVolumeSnapshotNames()
	p.planClaims()
	plan := &Plan{Volumes: []*Volume{}}
	plan.Unsearched, plan.Commands = findUnsearched(s)
	for _, f := range p.found {
		if f.named || len(o.Only) == 0 {
			plan.Volumes = append(plan.Volumes, f.Volume)
		}
	}
	for i := range s.Volumes {
		v := p.planRevival(&s.Volumes[i])
		if v == nil || v.Action == Skip {
			v = cmp.Or(p.planLateClaim(&s.Volumes[i]), v)
		}
		if v != nil {
			plan.Volumes = append(plan.Volumes, v)
		}
	}
	slices.SortFunc(plan.Volumes, func(a, b *Volume) int { return cmp.Compare(a.Name, b.Name) })
	return plan, p.checkOptions(plan)
}

// planner is the working state of Decide.
type planner struct {
	*State
	Options
	index
	found []*found                      // all volumes that have orphans, also those that Only leaves out
	given map[types.NamespacedName]bool // the claims that the plan creates
}

// index has the objects of a State by name.
type index struct {
	volumes     map[string]*v1alpha1.Volume
	claims      map[types.NamespacedName]*corev1.PersistentVolumeClaim
	pvsOf       map[string][]*corev1.PersistentVolume // by the name of the Volume
	snapshotsOf map[string][]*v1alpha1.Snapshot
	// snapshotNames also gets those of the plan.
	snapshotNames map[string]bool
}

func newIndex(s *State) index {
	x := index{map[string]*v1alpha1.Volume{}, map[types.NamespacedName]*corev1.PersistentVolumeClaim{},
		map[string][]*corev1.PersistentVolume{}, map[string][]*v1alpha1.Snapshot{}, map[string]bool{}}
	for i, v := range s.Volumes {
		x.volumes[v.Name] = &s.Volumes[i]
	}
	for i, c := range s.Claims {
		x.claims[types.NamespacedName{Namespace: c.Namespace, Name: c.Name}] = &s.Claims[i]
	}
	for i := range s.PersistentVolumes {
		p := &s.PersistentVolumes[i]
		x.pvsOf[pv.VolumeOf(p)] = append(x.pvsOf[pv.VolumeOf(p)], p)
	}
	for i, o := range s.Snapshots {
		x.snapshotsOf[o.Spec.Volume] = append(x.snapshotsOf[o.Spec.Volume], &s.Snapshots[i])
		x.snapshotNames[o.Name] = true
	}
	return x
}

func (o Options) names(volume, claim string) bool {
	return slices.Contains(o.Only, volume) || claim != "" && slices.Contains(o.Only, claim)
}

func (o Options) leavesOut(extent, node string) bool {
	return slices.Contains(o.Without, extent) || slices.Contains(o.Without, extent+"@"+node)
}

// checkOptions finds typing errors, which would otherwise change the plan in silence.
func (p *planner) checkOptions(plan *Plan) error {
	volumes, claims, extents := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, v := range plan.Volumes {
		volumes[v.Name], claims[v.FormerClaim] = true, true
	}
	for _, x := range p.Extents {
		extents[x.Name()], extents[x.Name()+"@"+x.Node] = true, true
	}
	for _, v := range p.Volumes {
		volumes[v.Name] = true // a repeated command names what it has recovered
		for _, r := range v.Status.Replicas {
			extents[v.Name+"-"+r.ID], extents[v.Name+"-"+r.ID+"@"+r.Node] = true, true
		}
	}
	for _, x := range listUnlisted(p.Pools) {
		extents[x.Name()], extents[x.Name()+"@"+x.Node] = true, true
	}
	for _, name := range slices.Concat(p.Only, slices.Sorted(maps.Keys(p.Options.Claims))) {
		if !volumes[name] && (!claims[name] || !slices.Contains(p.Only, name)) {
			return fmt.Errorf("no volume or extent that was found belongs to %.100q; kubectl cask recover --dry-run lists them", name)
		}
	}
	for _, name := range p.Without {
		if !extents[name] {
			return fmt.Errorf("--without names %.100q, which does not exist; write VOLUME-rN or VOLUME-rN@NODE", name)
		}
	}
	return nil
}
