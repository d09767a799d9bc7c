package volume

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

func TestNewVolumesStartInTurns(t *testing.T) {
	for name, c := range map[string]struct {
		limit  int
		change func(other *bench)
		after  time.Duration
		waits  bool
	}{
		"the other starts":       {1, func(*bench) {}, 0, true},
		"two start at once":      {2, func(*bench) {}, 0, false},
		"no limit":               {0, func(*bench) {}, 0, false},
		"the other serves":       {1, (*bench).serve, 0, false},
		"the other cannot start": {1, func(*bench) {}, maxStart + time.Second, false},
		"the clock is set back":  {1, func(*bench) {}, -time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			other, b := newBench(t), newBench(t)
			other.settle()
			c.change(other)
			var l ledger
			l.record(other.s.Volume)
			l.readTurns(b.s)
			b.s.Now, b.settings.StartsPerNode = time.Now().Add(c.after), c.limit
			b.settle()
			st := &b.s.Volume.Status
			queued := meta.FindStatusCondition(st.Conditions, v1alpha1.ConditionPlaced).Reason == v1alpha1.ReasonQueued
			if plan, _ := b.pass(); queued != c.waits || queued != (len(st.Replicas) == 0) || queued && plan.Again == 0 {
				t.Fatalf("status %+v, next pass in %v", st, plan.Again)
			}
			l.remove(other.s.Volume.UID)
			l.readTurns(b.s)
			if b.settle(); len(st.Replicas) != 3 {
				t.Errorf("without the other: %+v", st)
			}
		})
	}
}

// While a node is cordoned, new volumes start without their last replica, and Placed stays False.
func TestIncompleteVolumeTakesATurn(t *testing.T) {
	other, b := newBench(t), newBench(t)
	other.s.Nodes[2].Spec.Unschedulable, b.s.Nodes[2].Spec.Unschedulable = true, true
	other.s.Volume.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionPlaced, Status: metav1.ConditionFalse,
		Reason: v1alpha1.ReasonQueued, LastTransitionTime: metav1.NewTime(time.Now().Add(-time.Hour))}}
	other.wantPlaced(2, ReasonMoreReplicasThanNodes, "")
	var l ledger
	l.record(other.s.Volume)
	l.readTurns(b.s)
	b.s.Now, b.settings.StartsPerNode = time.Now(), 1
	b.wantPlaced(0, v1alpha1.ReasonQueued, "")
}

// A restore starts its mover only in its turn, and gives the turn back without waiting for its backup.
func TestRestoreStartsInItsTurn(t *testing.T) {
	other, b := newBench(t), newBench(t)
	other.settle()
	var l ledger
	l.record(other.s.Volume)
	l.readTurns(b.s)
	b.s.Now, b.settings.StartsPerNode = time.Now(), 1
	b.s.Volume.Spec.Source = &v1alpha1.VolumeSource{Snapshot: "backup:vault/old/point", Size: b.s.Volume.Spec.Size}
	b.settle()
	if why := whyUnplaced(b.s.Volume); why != "SourceMissing" {
		t.Errorf("without its store: %s", why)
	}
	b.s.Source.Store = &v1alpha1.BackupStore{ObjectMeta: metav1.ObjectMeta{Name: "vault"}}
	b.settle()
	if why := whyUnplaced(b.s.Volume); why != v1alpha1.ReasonQueued || len(b.s.Deployments)+len(b.s.Services) > 0 {
		t.Errorf("%s, with %d Deployments and %d Services", why, len(b.s.Deployments), len(b.s.Services))
	}
	new(ledger).readTurns(b.s)
	b.settle()
	_, hasMover := b.s.Deployments[resources.RestoreName(b.s.Volume.Name)]
	if _, starts := startedAt(b.s.Volume); !starts || !hasMover || b.s.Volume.Status.Source.Address == "" {
		t.Errorf("in its turn: %+v", b.s.Volume.Status)
	}
	b.serve()
	if _, starts := startedAt(b.s.Volume); starts {
		t.Error("it serves, and keeps its turn")
	}
}
