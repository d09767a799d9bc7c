package verify

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/rules/proof"
)

// TestReplication: damage is looked at each hour, until its points have expired.
func TestReplication(t *testing.T) {
	now, o, store := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC), new(v1alpha1.Replication), new(v1alpha1.BackupStore)
	o.Namespace, store.Spec.Namespaces = "shop", []string{"shop"}
	for i, c := range []struct {
		after         time.Duration
		share         int32
		damagedPoints int
		damaged       bool
	}{{0, 0, 0, false}, {day, 33, 2, true}, {time.Minute, 0, 0, true}, {time.Hour, 1, 1, true}, {time.Hour, 1, 0, false}, {time.Hour, 0, 0, false}} {
		now = now.Add(c.after)
		s := readReplication(o, now)
		s.store = store
		todo, share := decide(s), int32(0)
		if todo.start != nil {
			result, _ := json.Marshal(proof.Verification{DamagedPoints: c.damagedPoints})
			share, s.pod = todo.start.Permille, buildPod(resources.DefaultSettings(), "", s, *todo.start)
			s.pod.UID = types.UID(fmt.Sprint(i))
			s.pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{
				Terminated: &corev1.ContainerStateTerminated{Message: string(mover.Report{Result: result}.Encode())}}}}
			todo = decide(s)
		}
		if markReplication(&o.Status, todo); share != c.share || isDamaged(o) != c.damaged {
			t.Fatalf("step %d: share %d, %+v", i, share, o.Status.Conditions)
		}
	}
}

// The owner of a namespace can name any store in a Replication that has published before.
func TestReplicationNeedsItsStore(t *testing.T) {
	now, o := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC), new(v1alpha1.Replication)
	o.Namespace = "shop"
	markReplication(&o.Status, decide(readReplication(o, now)))
	s := readReplication(o, now.Add(day))
	s.store = &v1alpha1.BackupStore{Spec: v1alpha1.BackupStoreSpec{Namespaces: []string{"other"}}}
	if todo := decide(s); todo.start != nil || todo.progress.Problem == "" {
		t.Errorf("%+v", todo)
	}
}
