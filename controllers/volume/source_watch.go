package volume

import (
	"context"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// accessChanges passes the updates of a Volume that can change the address or the key that its
// copies use. Secrets are not watched, but a new one changes the condition about peers. A key that
// is edited in place makes the copy's target report its source as unreachable, which also starts a pass.
var accessChanges = predicate.Funcs{
	CreateFunc: func(event.CreateEvent) bool { return false },
	DeleteFunc: func(event.DeleteEvent) bool { return false },
	UpdateFunc: func(e event.UpdateEvent) bool {
		a, okA := e.ObjectOld.(*v1alpha1.Volume)
		b, okB := e.ObjectNew.(*v1alpha1.Volume)
		if !okA || !okB {
			return false
		}
		sameKey := equality.Semantic.DeepEqual(
			meta.FindStatusCondition(a.Status.Conditions, v1alpha1.ConditionPeers), meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionPeers))
		return !sameKey || a.Status.Target.Address != b.Status.Target.Address
	},
}

// listCopies returns the Volumes that still read from source.
func (r *Reconciler) listCopies(ctx context.Context, source client.Object) []reconcile.Request {
	return r.listRequests(ctx, affected{concerns: []string{concernSource(source.GetName())}})
}
