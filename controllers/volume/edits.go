package volume

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/repair"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// volumeOfObject finds the Volume by the label or the owner of an object. Either may have been removed.
func volumeOfObject(_ context.Context, o client.Object) []reconcile.Request {
	name := o.GetLabels()[v1alpha1.LabelVolume]
	if owner := metav1.GetControllerOf(o); owner != nil && owner.Kind == "Volume" {
		name = owner.Name
	}
	if name == "" {
		name, _ = strings.CutSuffix(o.GetName(), resources.TargetName(""))
		name, _, _ = strings.Cut(name, resources.ReplicaName("", ""))
	}
	return []reconcile.Request{{NamespacedName: client.ObjectKey{Name: name}}}
}

// readByName finds the volume's objects whose labels were changed.
func (g gatherer) readByName(ctx context.Context, s *State) error {
	names := []string{resources.TargetName(s.Volume.Name)}
	for _, r := range s.Volume.Status.Replicas {
		names = append(names, resources.ReplicaName(s.Volume.Name, r.ID))
	}
	if s.Volume.Spec.Source.FromBackup() {
		names = append(names, resources.RestoreName(s.Volume.Name))
	}
	var failed error
	read := func(name string, into client.Object) bool {
		err := g.cache.Get(ctx, client.ObjectKey{Namespace: g.namespace, Name: name}, into)
		if client.IgnoreNotFound(err) != nil {
			failed = err
		}
		return err == nil
	}
	for _, name := range names {
		if _, listed := s.Deployments[name]; !listed {
			if d := new(appsv1.Deployment); read(name, d) {
				s.Deployments[name] = *d
			}
		}
		if _, listed := s.Services[name]; !listed {
			if svc := new(corev1.Service); read(name, svc) {
				s.Services[name] = *svc
			}
		}
	}
	if budget := new(policyv1.PodDisruptionBudget); read(s.Volume.Name, budget) && belongsToCask(budget, s.Volume) {
		s.Budget = budget
	}
	return failed
}

// belongsToCask tells the volume's budget from someone else's of the same name.
func belongsToCask(o client.Object, v *v1alpha1.Volume) bool {
	_, hashed := o.GetAnnotations()[resources.AnnotationHash]
	return hashed || o.GetLabels()[v1alpha1.LabelVolume] == v.Name ||
		slices.ContainsFunc(o.GetOwnerReferences(), func(r metav1.OwnerReference) bool { return r.UID == v.UID })
}

// undoEdits plans to put back the essential fields of an object, if they differ.
func (p *pass) undoEdits(have, want client.Object) {
	if resources.Repair(have, want) != nil {
		p.plan.edits = append(p.plan.edits, repair.Edit{Have: have, Want: want})
	}
}

// undoDeploymentEdits is undoEdits for a Deployment, and reports whether it stays. One that was
// created again with another selector is deleted, because a selector cannot be changed.
func (p *pass) undoDeploymentEdits(have, want *appsv1.Deployment) bool {
	if equality.Semantic.DeepEqual(have.Spec.Selector, want.Spec.Selector) {
		p.undoEdits(have, want)
		return true
	}
	if have.DeletionTimestamp == nil {
		p.plan.Delete = append(p.plan.Delete, have)
	}
	return false
}

// removeLeftovers deletes the Deployments and Services that a backup has brought back for
// replicas that the volume no longer has, and those of replicas that a revival has given up. Their
// extents stay.
func (p *pass) removeLeftovers() {
	remove := func(o client.Object) {
		id := o.GetLabels()[v1alpha1.LabelReplica]
		listed := slices.ContainsFunc(p.want.Replicas, func(r v1alpha1.VolumeReplica) bool { return r.ID == id })
		n, numbered := replicaNumber(id)
		givenUp := p.want.LostEpoch != 0 && numbered && n < p.want.NextReplica // not one that the cached Volume does not have yet
		leftover := metav1.GetControllerOf(o) == nil || givenUp
		if !listed && leftover && o.GetName() == resources.ReplicaName(p.Volume.Name, id) && o.GetDeletionTimestamp() == nil {
			p.plan.Delete = append(p.plan.Delete, o)
		}
	}
	for _, d := range p.Deployments {
		remove(&d)
	}
	for _, svc := range p.Services {
		remove(&svc)
	}
}

// applyRepairs leaves out objects that the plan has just updated. The next pass sees them.
func (r *Reconciler) applyRepairs(ctx context.Context, v *v1alpha1.Volume, plan Plan) error {
	for _, e := range plan.edits {
		if slices.ContainsFunc(plan.Update, func(o client.Object) bool { return o.GetUID() == e.Have.GetUID() }) {
			continue
		}
		updated, err := e.Undo(ctx, r.Client)
		if err != nil {
			return err
		}
		if updated {
			r.Events.Event(v, corev1.EventTypeNormal, "ObjectRepaired", fmt.Sprintf("%s %s differed in fields that the volume needs; they were put back",
				reflect.TypeOf(e.Have).Elem().Name(), e.Have.GetName()))
		}
	}
	return nil
}
