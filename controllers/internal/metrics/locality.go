package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/moves"
)

var (
	descLocal  = prometheus.NewDesc("cask_volume_local", "1 if the target, or a replica, is on the attached node.", []string{"volume", "role"}, nil)
	descMoving = prometheus.NewDesc("cask_volume_moving", "1 while a replica moves for locality or rebalancing.", []string{"volume", "reason"}, nil)
)

func init() { described = append(described, descLocal, descMoving) }

func (w writer) locality(v *v1alpha1.Volume) {
	if a := v.Spec.Attachment; a != nil {
		w.gauge(descLocal, boolean(v.Status.Target.Node == a.Node), v.Name, v1alpha1.RoleTarget)
		w.gauge(descLocal, boolean(moves.HasReplicaOn(v, a.Node)), v.Name, v1alpha1.RoleReplica)
	}
	if v.Status.Moving() {
		w.gauge(descMoving, 1, v.Name, v.Status.Move.Reason)
	}
}
