package volume

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/members"
)

// A replica that was replaced while its node was away leaves its extent behind, and nothing in
// that extent says so. If the node of its successor is missing after a restore, the pools show
// a complete set of old data. Backups keep annotations, so one has the places of the replicas.

// recordReplicas plans to bring the annotation up to date.
func (p *pass) recordReplicas() error {
	if len(p.want.Replicas) == 0 || p.plan.Finalize != nil || !p.stays() {
		return nil
	}
	known := v1alpha1.KnownReplicas{Next: p.want.NextReplica}
	for _, r := range p.want.Replicas {
		if !members.Left(p.want, r) {
			known.Replicas = append(known.Replicas, v1alpha1.KnownReplica{ID: r.ID, Node: r.Node, Pool: r.Pool})
		}
	}
	text, err := json.Marshal(known)
	if err != nil {
		return fmt.Errorf("volume %s: encode its replicas: %w", p.Volume.Name, err)
	}
	if string(text) != p.Volume.Annotations[v1alpha1.AnnotationReplicas] {
		p.plan.replicas = string(text)
	}
	return nil
}

// annotateReplicas writes the annotation on exactly the state that was decided on.
func (r *Reconciler) annotateReplicas(ctx context.Context, v *v1alpha1.Volume, value string) error {
	next := v.DeepCopy()
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, v1alpha1.AnnotationReplicas, value)
	if err := r.Client.Patch(ctx, next, client.MergeFromWithOptions(v, client.MergeFromWithOptimisticLock{})); client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("write the annotation %s: %w", v1alpha1.AnnotationReplicas, err)
	}
	return nil
}

// readLastKnown parses the annotation. Without one, nothing is known.
func readLastKnown(v *v1alpha1.Volume) (known v1alpha1.KnownReplicas, err error) {
	if text := v.Annotations[v1alpha1.AnnotationReplicas]; text != "" {
		err = json.Unmarshal([]byte(text), &known)
	}
	return known, err
}

// findStaleSign says why the extents that were found may not be the newest; empty if nothing does.
func (a adoption) findStaleSign() string {
	known, err := readLastKnown(a.Volume)
	if err != nil {
		return fmt.Sprintf("the annotation %s cannot be read, so the extents may be out of date", v1alpha1.AnnotationReplicas)
	}
	for _, r := range slices.Concat(known.Replicas, a.listDeployedReplicas()) {
		if a.node(r.Node) == nil || r.Pool != "" && !a.reportsIn(r.Node, r.Pool) {
			return fmt.Sprintf("replica %s was on node %s, which is missing from the cluster or from its StoragePool and may have newer data; "+
				"bring it back if it still exists", r.ID, r.Node)
		}
	}
	for _, x := range a.extents {
		n, numbered := replicaNumber(x.Replica)
		listed := slices.Contains(known.Replicas, v1alpha1.KnownReplica{ID: x.Replica, Node: x.node, Pool: x.pool})
		if numbered && n < known.Next && !listed {
			return fmt.Sprintf("extent %s was not a replica when the backup was made, so its data may be old", x.label())
		}
	}
	return ""
}

func (s *State) reportsIn(node, pool string) bool {
	return slices.ContainsFunc(s.Pools, func(p v1alpha1.StoragePool) bool {
		_, reported := poolNode(&p, node)
		return p.Name == pool && reported
	})
}

// listDeployedReplicas reads the nodes of replicas from restored Deployments, which older backups have too.
func (a adoption) listDeployedReplicas() (all []v1alpha1.KnownReplica) {
	for _, name := range slices.Sorted(maps.Keys(a.Deployments)) {
		d := a.Deployments[name]
		if id, node := d.Labels[v1alpha1.LabelReplica], resources.PinnedNode(&d); id != "" && node != "" {
			all = append(all, v1alpha1.KnownReplica{ID: id, Node: node})
		}
	}
	return all
}

// replicaNumber is the number in the ID of a replica.
func replicaNumber(id string) (n int32, ok bool) {
	_, err := fmt.Sscanf(id, "r%d", &n)
	return n, err == nil
}
