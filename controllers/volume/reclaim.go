package volume

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/bin"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// A new volume, or one that lacks a replica, takes the space of volumes in the recycle bin. Nothing
// is purged unless that gives it a place:
//
//	what is known                                      what is done
//	-------------------------------------------------  ----------------------------------------
//	it would not fit even with an empty bin            Nothing is purged.
//	its claim skips the bin, as that of a drill does   Nothing is purged.
//	it needs the space of another namespace            Nothing is purged, unless it replaces a lost replica.
//	it fits when running deletions have ended          It waits for them, and for the pools' reports.
//	it fits without some volumes of the bin            The oldest are purged, but none that it can do without.
//	a snapshot or a PersistentVolume keeps a volume    That one stays.
//	a volume has a pod on a node that is not ready     That one stays: its deletion would not end.

const reasonPurgedForSpace = "PurgedForSpace"

// reportDelay is how long a pool may take to report the space of a deleted extent.
const reportDelay = 30 * time.Second

// reclaimable is the space that placement can get. It is gathered when a pass asks for it.
type reclaimable struct {
	volumes   []*v1alpha1.Volume // in the bin or being deleted, and without snapshots; the cache's own
	released  map[Location]time.Time
	forbidden bool // the new volume's claim is temporary
	listed    bool
	pvChecked bool
}

// readReclaimable gathers what a plan lacks, and reports whether there was something. It lists
// PersistentVolumes only before a purge.
func (r *Reconciler) readReclaimable(ctx context.Context, s *State, plan Plan) (bool, error) {
	switch have := &s.reclaimable; {
	case plan.needsSpace && !have.listed:
		have.listed, have.released = true, r.ledger.listReleases()
		r.ledger.read(func(t *tally) { have.volumes = slices.Collect(maps.Values(t.leaving)) })
		return true, have.dropSnapshotted(ctx, r.Client)
	case plan.needsSpace && len(plan.purges) > 0 && !have.pvChecked:
		have.pvChecked = true
		return true, have.dropClaimed(ctx, r.API)
	}
	return false, nil
}

func (c *reclaimable) dropSnapshotted(ctx context.Context, cache client.Reader) (err error) {
	c.volumes = slices.DeleteFunc(c.volumes, func(v *v1alpha1.Volume) bool {
		var snapshots v1alpha1.SnapshotList
		err = cmp.Or(err, cache.List(ctx, &snapshots, client.MatchingFields{indexVolume: v.Name}, client.UnsafeDisableDeepCopy))
		return len(snapshots.Items) > 0
	})
	return err
}

func (c *reclaimable) dropClaimed(ctx context.Context, api client.Reader) error {
	var all corev1.PersistentVolumeList
	if err := api.List(ctx, &all); err != nil {
		return fmt.Errorf("list PersistentVolumes: %w", err)
	}
	kept := map[string]bool{}
	for _, p := range all.Items {
		if bin.KeepsData(p) {
			kept[pv.VolumeOf(&p)] = true
		}
	}
	c.volumes = slices.DeleteFunc(c.volumes, func(v *v1alpha1.Volume) bool { return kept[v.Name] })
	return nil
}

// isLeaving reports whether a volume is in the bin, or its deletion has begun.
func isLeaving(v *v1alpha1.Volume) bool {
	refused := v.DeletionTimestamp != nil && bin.Condition(&v.Status) == nil
	return v.Status.State == v1alpha1.VolumeDeleting || v.InBin() && !refused
}

// reclaimSpace plans the purges that give a refused demand its place, and says so in the refusal.
func (p *pass) reclaimSpace(d Demand, refused *Unplaced) {
	expendable := p.reclaimable.forbidden || p.Volume.InBin() || p.Volume.DeletionTimestamp != nil
	if refused.Reason != ReasonInsufficientCapacity || expendable {
		return
	}
	p.plan.needsSpace = true
	sites, err := p.listAllowedSites(d)
	if err != nil || p.checkAddresses(d.Replicas) != nil {
		return
	}
	room := spaceTrial{demand: d, sites: sites, freed: p.sumUnreported(sites)}
	candidates, foreign := p.sortLeaving(&room)
	chosen, fits := room.choose(candidates)
	if !fits {
		if _, fits = room.choose(foreign); fits {
			refused.Message += ". Deleted volumes of other namespaces hold enough space: wait until their time ends, or have an administrator run kubectl cask purge"
		}
		return
	}
	refused.Message = fmt.Sprintf("volume %s waits for the space of deleted volumes; it is placed when their extents are gone", p.Volume.Name)
	p.again(reportDelay)
	if len(chosen) > 0 { // the pods must fit there too
		for _, s := range room.place() {
			p.plan.roomOn = append(p.plan.roomOn, s.Node)
		}
	}
	for _, v := range chosen {
		p.plan.purges = append(p.plan.purges, purge{v, fmt.Sprintf(
			"volume %s of the deleted claim %s is purged before its time, because volume %s needs its space", v.Name, v.Spec.Claim, p.Volume.Name)})
	}
}

// sumUnreported returns the space of deleted extents that the pools have not reported yet. It has
// an entry for each site that can gain space.
func (p *pass) sumUnreported(sites []Site) map[Location]int64 {
	freed := map[Location]int64{}
	for _, s := range sites {
		at := Location{s.Node, s.Pool, s.Disk}
		report, _ := poolNode(p.poolOf(v1alpha1.VolumeReplica{Pool: s.Pool}), s.Node)
		on := report.On(s.Disk)
		if !bin.GainsFromPurge(on) {
			continue
		}
		freed[at] = 0
		if p.Now.Sub(p.reclaimable.released[at]) < reportDelay {
			freed[at] = max(0, on.Promised.Value()-p.Room.Space[at])
		}
	}
	return freed
}

// sortLeaving counts the volumes that are being deleted as gone. It returns those that this volume
// may purge, the oldest first, and those that only their namespace protects.
func (p *pass) sortLeaving(room *spaceTrial) (candidates, foreign []*v1alpha1.Volume) {
	repairs := slices.ContainsFunc(p.want.Replicas, p.awaitsReplacement)
	for _, v := range p.reclaimable.volumes {
		switch {
		case !p.canStop(v):
		case v.DeletionTimestamp != nil:
			room.free(v, 1)
		case !bin.CanExpire(v):
		case repairs || namespaceOf(v) == namespaceOf(p.Volume):
			candidates = append(candidates, v)
		default:
			foreign = append(foreign, v)
		}
	}
	slices.SortFunc(candidates, func(a, b *v1alpha1.Volume) int {
		return cmp.Or(bin.Since(a).Compare(bin.Since(b)), cmp.Compare(a.Name, b.Name))
	})
	return candidates, foreign
}

// awaitsReplacement reports whether a replica is lost for a reason that the owner of a claim cannot cause.
func (p *pass) awaitsReplacement(r v1alpha1.VolumeReplica) bool {
	why := p.lost(r)
	return r.Leaving == "" && why != "" && why != LeavingNotBuilt
}

func namespaceOf(v *v1alpha1.Volume) string {
	namespace, _, _ := strings.Cut(v.Spec.Claim, "/")
	return namespace
}

// canStop reports whether no pod of a volume is on a node that is not ready.
func (p *pass) canStop(v *v1alpha1.Volume) bool {
	isDown := func(node string) bool { n := p.node(node); return n != nil && !nodeReady(n) }
	hasPodDown := isDown(v.Status.Target.Node) || slices.ContainsFunc(v.Status.Replicas, func(r v1alpha1.VolumeReplica) bool { return isDown(r.Node) })
	return v.Status.Asleep() || v.Releasing() || !hasPodDown
}

// spaceTrial tries a placement as if some volumes were gone.
type spaceTrial struct {
	demand Demand
	sites  []Site
	freed  map[Location]int64 // only the sites in it gain space
}

// free counts a volume as gone with sign 1, and undoes that with -1.
func (t *spaceTrial) free(v *v1alpha1.Volume, sign int64) {
	for _, r := range v.Status.Replicas {
		at := Location{r.Node, r.Pool, r.Disk}
		if _, gains := t.freed[at]; gains && !r.Released {
			t.freed[at] += sign * spaceOf(v, r)
		}
	}
}

func (t *spaceTrial) fits() bool { return t.place() != nil }

// place returns nil if the demand does not fit.
func (t *spaceTrial) place() []Site {
	sites := slices.Clone(t.sites)
	for i, s := range sites {
		sites[i].Available += t.freed[Location{s.Node, s.Pool, s.Disk}]
	}
	placed, _ := Place(t.demand, sites)
	return placed
}

// choose returns the candidates that must go. It begins with all, and spares the newest first. If
// the demand does not fit, all stay counted as gone.
func (t *spaceTrial) choose(oldestFirst []*v1alpha1.Volume) (chosen []*v1alpha1.Volume, fits bool) {
	for _, v := range oldestFirst {
		t.free(v, 1)
	}
	if !t.fits() {
		return nil, false
	}
	for _, v := range slices.Backward(oldestFirst) {
		if t.free(v, -1); !t.fits() {
			t.free(v, 1)
			chosen = append(chosen, v)
		}
	}
	slices.Reverse(chosen)
	return chosen, true
}

// noteReleasesLocked remembers where a volume has had extents deleted.
func (l *ledger) noteReleasesLocked(v *v1alpha1.Volume) {
	for _, r := range v.Status.Replicas {
		if r.Released || v.Releasing() {
			if l.releases == nil {
				l.releases = map[Location]time.Time{}
			}
			l.releases[Location{r.Node, r.Pool, r.Disk}] = time.Now()
		}
	}
}

// listReleases returns when each place has last had an extent deleted, if that was recently.
func (l *ledger) listReleases() map[Location]time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.releases, func(_ Location, at time.Time) bool { return time.Since(at) > reportDelay })
	return maps.Clone(l.releases)
}
