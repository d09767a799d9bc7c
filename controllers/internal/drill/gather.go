package drill

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/lookup"
	"github.com/cask-storage/cask/controllers/internal/protection"
	"github.com/cask-storage/cask/internal/rules/proof"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// maxRestoring limits the drills in the cluster that have not reached their Job. Many policies have
// the same schedule.
const maxRestoring = 4

func pointers[T any](items []T) (all []*T) {
	for i := range items {
		all = append(all, &items[i])
	}
	return all
}

// gather asks the API server only about policies that have drills.
func (r *Reconciler) gather(ctx context.Context, key types.NamespacedName) (s state, err error) {
	s = state{now: time.Now().Truncate(time.Second), settings: r.Movers.Settings, key: key}
	if s.policy, err = lookup.Find[v1alpha1.ProtectionPolicy](ctx, r.Client, key); s.policy != nil && (s.policy.Spec.Drill != nil || s.running() != nil) {
		s.policy, err = lookup.Find[v1alpha1.ProtectionPolicy](ctx, r.API, key) // an older step would create its objects again
	}
	if err != nil {
		return s, err
	}
	if s.policy != nil && s.policy.DeletionTimestamp != nil {
		s.policy = nil
	}
	if err := errors.Join(r.readObjects(ctx, &s), r.readClaims(ctx, &s), r.readStores(ctx, &s)); err != nil {
		return s, err
	}
	if run := s.running(); run != nil && run.Step == v1alpha1.DrillJob {
		s.cronJob, err = lookup.Find[batchv1.CronJob](ctx, r.API, client.ObjectKey{Namespace: key.Namespace, Name: run.CronJob})
	}
	if due := s.findDue(); due != nil && s.policy.Spec.Drill != nil {
		err = r.readStart(ctx, &s, *due)
	}
	return s, err
}

func (r *Reconciler) readStores(ctx context.Context, s *state) error {
	var all v1alpha1.BackupStoreList
	err := r.Client.List(ctx, &all)
	s.stores = map[string]*v1alpha1.BackupStore{}
	for _, store := range pointers(all.Items) {
		s.stores[store.Name] = store
	}
	return err
}

// readClaims lists the claims itself. status.claims is empty while snapshots cannot be listed, and
// the results of drills must outlast that.
func (r *Reconciler) readClaims(ctx context.Context, s *state) error {
	if s.policy == nil {
		return nil
	}
	selector, invalid := metav1.LabelSelectorAsSelector(protection.SelectorOf(s.policy))
	if invalid != nil {
		return nil //nolint:nilerr // the condition Protected reports it
	}
	var all corev1.PersistentVolumeClaimList
	if err := r.Client.List(ctx, &all, client.InNamespace(s.key.Namespace), client.MatchingLabelsSelector{Selector: selector}); err != nil {
		return err
	}
	lastGood := map[string]string{}
	for _, c := range s.policy.Status.Claims {
		lastGood[c.Name] = c.LastGood
	}
	for _, pvc := range pointers(all.Items) {
		bound, err := lookup.Find[corev1.PersistentVolume](ctx, r.Client, client.ObjectKey{Name: pvc.Spec.VolumeName})
		if err != nil {
			return err
		}
		if bound == nil || pv.VolumeOf(bound) == "" || bound.Spec.ClaimRef == nil || bound.Spec.ClaimRef.UID != pvc.UID {
			continue
		}
		var backups v1alpha1.BackupList
		if err := r.Client.List(ctx, &backups, client.MatchingFields{indexVolume: pv.VolumeOf(bound)}, client.UnsafeDisableDeepCopy); err != nil {
			return err
		}
		s.claims = append(s.claims, claim{name: pvc.Name, volume: pv.VolumeOf(bound), pvc: pvc, lastGood: lastGood[pvc.Name], backups: proof.Summarize(pointers(backups.Items))})
	}
	slices.SortFunc(s.claims, func(a, b claim) int { return cmp.Compare(a.name, b.name) })
	return nil
}

func (r *Reconciler) readObjects(ctx context.Context, s *state) error {
	var (
		claims corev1.PersistentVolumeClaimList
		pvs    corev1.PersistentVolumeList
		pods   corev1.PodList
	)
	for _, list := range []client.ObjectList{&claims, &pvs, &pods} {
		if err := r.Client.List(ctx, list, client.MatchingFields{indexPolicy: s.key.String()}); err != nil {
			return err
		}
	}
	s.have = objects{aliasPVs: pointers(pvs.Items), pods: pointers(pods.Items)}
	slices.SortFunc(claims.Items, func(a, b corev1.PersistentVolumeClaim) int { return cmp.Compare(a.Name, b.Name) })
	for _, c := range pointers(claims.Items) {
		if c.Labels[v1alpha1.LabelDrill] == roleClaim {
			s.have.claims = append(s.have.claims, c)
		} else {
			s.have.aliasClaims = append(s.have.aliasClaims, c)
		}
	}
	if s.policy != nil && s.running() == nil && s.have.empty() {
		return nil
	}
	return errors.Join(r.readRestored(ctx, s), r.readJob(ctx, s))
}

func (r *Reconciler) readRestored(ctx context.Context, s *state) error {
	s.have.volumes, s.have.pvs = map[string]*v1alpha1.Volume{}, map[string]*corev1.PersistentVolume{}
	for _, name := range s.listRestored() {
		v, volumeErr := lookup.Find[v1alpha1.Volume](ctx, r.Client, client.ObjectKey{Name: name})
		p, err := lookup.Find[corev1.PersistentVolume](ctx, r.Client, client.ObjectKey{Name: name})
		if err := errors.Join(volumeErr, err); err != nil {
			return err
		}
		if v != nil {
			s.have.volumes[name] = v
		}
		// The name proves for which claim it was provisioned, unless someone has bound it to another one since.
		if p != nil && pv.VolumeOf(p) == name && p.Spec.ClaimRef != nil && "pvc-"+string(p.Spec.ClaimRef.UID) == name {
			s.have.pvs[name] = p
		}
	}
	return nil
}

// listRestored names the volumes of temporary claims, also of those that are gone.
func (s state) listRestored() (names []string) {
	for _, c := range s.have.claims {
		names = append(names, volumeName(c))
	}
	if run := s.running(); run != nil {
		for _, m := range run.Members {
			names = append(names, m.Restored)
		}
	}
	return names
}

func (r *Reconciler) readJob(ctx context.Context, s *state) error {
	job, err := lookup.Find[batchv1.Job](ctx, r.API, client.ObjectKey{Namespace: s.key.Namespace, Name: s.jobName()})
	if job == nil || !r.belongsTo(job, s.key) {
		return err
	}
	var pods corev1.PodList
	err = r.API.List(ctx, &pods, client.InNamespace(job.Namespace), client.MatchingLabels{batchv1.ControllerUidLabel: string(job.UID)})
	s.have.job, s.have.jobPods = job, pods.Items
	return err
}

func (r *Reconciler) belongsTo(o client.Object, policy types.NamespacedName) bool {
	key, ok := policyOf(o, r.Movers.Settings.Namespace)
	return ok && key == policy
}

func (r *Reconciler) readStart(ctx context.Context, s *state, due claim) (err error) {
	if s.busy, err = r.isBusy(ctx); s.busy || err != nil {
		return err
	}
	if name := s.policy.Spec.Drill.CronJob; name != "" {
		if s.cronJob, err = lookup.Find[batchv1.CronJob](ctx, r.API, client.ObjectKey{Namespace: s.key.Namespace, Name: name}); err != nil {
			return err
		}
	}
	return r.readSources(ctx, s, s.chooseUnit(due).claims)
}

func (r *Reconciler) isBusy(ctx context.Context) (bool, error) {
	var all v1alpha1.ProtectionPolicyList
	err := r.Client.List(ctx, &all, client.UnsafeDisableDeepCopy)
	restoring := 0
	for _, policy := range pointers(all.Items) {
		if run := (state{policy: policy}).running(); run != nil && run.Step != v1alpha1.DrillJob && run.Step != v1alpha1.DrillCleanup {
			restoring++
		}
	}
	return restoring >= maxRestoring, err
}
