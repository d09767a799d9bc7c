package metrics

import (
	"cmp"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/members"
)

var (
	descInfo      = prometheus.NewDesc("cask_volume_info", "1 for each volume, with its claim.", []string{"volume", "persistentvolumeclaim", "claim_namespace"}, nil)
	descSize      = prometheus.NewDesc("cask_volume_size_bytes", "Size of the volume.", []string{"volume"}, nil)
	descReplicas  = prometheus.NewDesc("cask_volume_spec_replicas", "How many replicas the volume should have.", []string{"volume"}, nil)
	descSpare     = prometheus.NewDesc("cask_volume_spare_replicas", "How many more replicas may fail before I/O is suspended; -1 while it is.", []string{"volume"}, nil)
	descState     = prometheus.NewDesc("cask_volume_state", "1 for the current state of the volume.", []string{"volume", "state"}, nil)
	descCondition = prometheus.NewDesc("cask_volume_condition", "1 while a condition of the volume is True, 0 while it is False.", []string{"volume", "condition"}, nil)
	descProblem   = prometheus.NewDesc("cask_volume_problem", "1 for each condition of the volume that is False, with its reason.", []string{"volume", "condition", "reason"}, nil)
	descReplica   = prometheus.NewDesc("cask_replica_state", "1 for the current state of the replica, with its node and pool.", []string{"volume", "replica", "node", "pool", "state"}, nil)
)

func init() {
	described = append(described, descInfo, descSize, descReplicas, descSpare, descState, descCondition, descProblem, descReplica)
}

// reported are the conditions that every volume has a series of. Others are told of
// only while they are False.
var reported = []string{
	v1alpha1.ConditionPlaced, v1alpha1.ConditionServing, v1alpha1.ConditionHealthy,
	v1alpha1.ConditionPrefix, v1alpha1.ConditionIntact, v1alpha1.ConditionSame,
}

func (w writer) volume(v *v1alpha1.Volume) {
	namespace, claim, _ := strings.Cut(v.Spec.Claim, "/")
	if v.InBin() {
		namespace, claim = "", "" // another volume may have that claim now
	}
	w.gauge(descInfo, 1, v.Name, claim, namespace)
	w.gauge(descSize, float64(v.CurrentSize()), v.Name)
	w.gauge(descReplicas, float64(v.Spec.Replicas), v.Name)
	w.gauge(descState, 1, v.Name, cmp.Or(v.Status.State, v1alpha1.VolumePending))
	if v.Status.State == v1alpha1.VolumeDeleting {
		return // its pods end on purpose
	}
	if v.InBin() {
		w.deleted(v) // without conditions, so it raises no alert
	} else {
		w.gauge(descSpare, float64(spare(v)), v.Name)
		w.conditions(v)
		w.growth(v)
		w.locality(v)
		w.source(v)
		w.savings(v)
	}
	for _, r := range v.Status.Replicas {
		w.gauge(descReplica, 1, v.Name, r.ID, r.Node, r.Pool, cmp.Or(r.State, v1alpha1.ReplicaUnknown))
	}
}

// spare is less than members.Spare while nothing serves that should: that counts replicas only.
func spare(v *v1alpha1.Volume) int {
	if !members.Writes(v) && !v.Status.Asleep() {
		return -1
	}
	return members.Spare(v)
}

func (w writer) conditions(v *v1alpha1.Volume) {
	status := map[string]metav1.ConditionStatus{}
	for _, c := range v.Status.Conditions {
		status[c.Type] = c.Status
		if c.Status == metav1.ConditionFalse && c.Type != v1alpha1.ConditionDeleting {
			w.gauge(descProblem, 1, v.Name, c.Type, c.Reason)
		}
	}
	if status[v1alpha1.ConditionServing] == "" && status[v1alpha1.ConditionPlaced] == metav1.ConditionTrue {
		status[v1alpha1.ConditionServing] = metav1.ConditionFalse // its first target has not said anything yet
	}
	for _, typ := range reported {
		if s := status[typ]; s == metav1.ConditionTrue || s == metav1.ConditionFalse {
			w.gauge(descCondition, boolean(s == metav1.ConditionTrue), v.Name, typ)
		}
	}
}
