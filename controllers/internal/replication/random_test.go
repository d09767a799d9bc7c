package replication

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/orders"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

// TestTwoSites mixes the work of two sites with requests and faults. The world checks at each step that
// only the owner publishes, that only a person takes a series, that no mixture is promoted, and that
// nothing is overwritten which only that volume has. Afterwards the sites must agree again.
func TestTwoSites(t *testing.T) {
	seed, runs := seedtest.Choose(t), uint64(600)
	if testing.Short() {
		runs = 40
	}
	for i := range runs {
		t.Run(strconv.FormatUint(i, 10), func(t *testing.T) {
			w := newWorld(t)
			d := &driver{world: w, rng: rand.New(rand.NewPCG(seed, i))}
			w.run(1)
			for range 1500 {
				d.step(w.sites[d.rng.IntN(2)])
			}
			w.heal()
		})
	}
}

type driver struct {
	*world
	rng      *rand.Rand
	late     []func() // orders that a mover on a lost node still works on
	requests []string // that GitOps may apply again
	backup   modelBucket
}

func (d *driver) step(s *site) {
	d.now = d.now.Add(time.Duration(d.rng.IntN(600)) * time.Millisecond)
	switch n := d.rng.IntN(200); {
	case n < 70:
		s.reconcile(func() bool { return d.rng.IntN(40) > 0 })
	case n < 105:
		s.runMover()
	case n < 150:
		s.runTargets()
	case n < 160:
		s.provision()
	case n < 182:
		s.write(d.rng.IntN(len(content{})))
	case n < 186:
		s.attach()
	case n < 190:
		s.detach()
	case n < 196:
		d.request(s)
	default:
		d.disturb(s)
	}
}

func (d *driver) request(s *site) {
	all := []v1alpha1.ReplicationRequest{
		{Action: v1alpha1.ActionDemote}, {Action: v1alpha1.ActionResync}, {Action: v1alpha1.ActionResync}, {Action: v1alpha1.ActionPromote},
		{Action: v1alpha1.ActionPromote, Force: true}, {Action: v1alpha1.ActionPromote, Force: true, Local: true},
	}
	s.ask(all[d.rng.IntN(len(all))])
	d.requests = append(d.requests, s.replication.Annotations[v1alpha1.AnnotationRequest])
}

func (d *driver) disturb(s *site) {
	name := []string{"data", "wal", "more"}[d.rng.IntN(3)]
	n := d.rng.IntN(16)
	d.log("%s: fault %d with %s", s.name, n, name)
	switch n {
	case 0:
		s.cutOff = true
	case 1, 2, 3:
		s.cutOff = false
	case 4:
		order := s.order
		d.late = append(d.late, func() { s.execute(order) })
		s.restartMover()
	case 5:
		for _, land := range d.late {
			land()
		}
		d.late = nil
	case 6: // the answer is lost
		s.execute(s.order)
		s.restartMover()
	case 7: // old YAML, as a new object
		s.createReplication([]string{v1alpha1.RolePrimary, v1alpha1.RoleStandby}[d.rng.IntN(2)])
	case 8: // old YAML, over the object
		if len(d.requests) > 0 {
			s.replication.Annotations = map[string]string{v1alpha1.AnnotationRequest: d.requests[d.rng.IntN(len(d.requests))]}
		}
	case 9:
		if len(d.bucket.points) > 0 {
			d.bucket.points[len(d.bucket.points)-1].unreadable = true
		}
	case 10:
		d.bucket, d.backup = d.backup, modelBucket{} // lost, or put back
	case 11:
		d.backup = d.bucket
	case 12:
		if s.pvcs[name] == nil {
			s.addClaim(name)
		}
	case 13:
		if len(s.volumes) > 1 && s.volumes[name] != nil {
			s.deleteClaim(name)
		}
	case 14:
		if pvc := s.pvcs[name]; pvc != nil {
			pvc.Spec.Resources.Requests["storage"] = *resource.NewQuantity(pvc.Spec.Resources.Requests.Storage().Value()+mib, resource.BinarySI)
		}
	case 15:
		if len(s.snapshots) > 0 {
			i := d.rng.IntN(len(s.snapshots))
			s.snapshots = slices.Delete(s.snapshots, i, i+1)
		}
	}
}

func (s *site) deleteClaim(name string) {
	s.snapshots = slices.DeleteFunc(s.snapshots, func(x *v1alpha1.Snapshot) bool { return x.Spec.Volume == s.volumes[name].Name })
	delete(s.pvcs, name)
	delete(s.volumes, name)
}

// heal ends all faults, and does what the conditions ask of a person.
func (w *world) heal() {
	w.log("HEAL")
	for _, s := range w.sites {
		s.cutOff = false
	}
	for _, p := range w.bucket.points {
		p.unreadable = false
	}
	w.run(40)
	a, b := w.sites[0], w.sites[1]
	if a.status().Phase == v1alpha1.PhasePrimary && b.status().Phase == v1alpha1.PhasePrimary && a.reason() == "Replicating" && b.reason() == "Replicating" {
		w.fail("both sites are primaries, and neither says so")
	}
	for range 8 {
		if w.bucket.owner == b.status().Site {
			a, b = b, a
		}
		a.becomePrimary(w.bucket.head())
		w.run(20)
		a.attach()
		a.write(0)
		a.detach()
		b.detach()
		w.run(20)
		if b.status().Phase == v1alpha1.PhaseStandby && b.reason() == "Replicating" && a.reason() == "Replicating" {
			break
		}
		if b.status().Phase != v1alpha1.PhaseStandby && b.reason() == "StoreWentBack" {
			b.createReplication(v1alpha1.RolePrimary)
			w.run(5)
		}
		b.ask(v1alpha1.ReplicationRequest{Action: v1alpha1.ActionResync})
		if w.run(20); b.status().Phase == v1alpha1.PhasePrimary && a.status().Phase != v1alpha1.PhasePrimary {
			a, b = b, a
		}
	}
	w.run(30)
	w.expectSame(a, b)
	a.writes, b.writes = 0, 0
	if w.run(30); a.writes+b.writes > 0 {
		w.fail("idle sites write %d times", a.writes+b.writes)
	}
	if len(a.snapshots) > len(a.volumes) || len(b.snapshots) > len(b.volumes) {
		w.fail("%d and %d Snapshots are left", len(a.snapshots), len(b.snapshots))
	}
}

func (s *site) becomePrimary(head *orders.Head) {
	q := v1alpha1.ReplicationRequest{Action: v1alpha1.ActionPromote, Force: true}
	switch phase := s.status().Phase; {
	case phase == v1alpha1.PhaseStandby && s.reason() == "ClaimHasData":
		s.detach()
		s.run(2)
		s.ask(v1alpha1.ReplicationRequest{Action: v1alpha1.ActionResync})
		s.run(10)
	case phase == v1alpha1.PhasePrimary && s.reason() == "ClaimCount":
		s.addClaim("new")
	case phase == v1alpha1.PhaseStandby && s.reason() != "Replicating", phase == v1alpha1.PhasePromoting:
		if q.Local = true; !(&pass{state: s.gather()}).isTaken(s.status().Point) && phase == v1alpha1.PhaseStandby {
			s.startAgain() // it has nothing that a promotion could use
			q.Local = false
		}
	case phase != v1alpha1.PhaseStandby:
		q.Local = head.Owner == ""
	}
	s.ask(q)
}

// startAgain replaces the Replication and its claims.
func (s *site) startAgain() {
	for _, name := range s.claimNames() {
		s.deleteClaim(name)
	}
	clear(s.pvcs)
	s.addClaim("data")
	s.createReplication(v1alpha1.RolePrimary)
	s.run(5)
}
