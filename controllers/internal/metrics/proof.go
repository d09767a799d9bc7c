package metrics

import (
	"cmp"
	"context"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/proof"
)

var (
	ofStoredClaim = []string{"store", "persistentvolumeclaim", "claim_namespace"}

	descStoreReady    = prometheus.NewDesc("cask_backup_store_ready", "1 while the BackupStore can be read and written.", []string{"store"}, nil)
	descLastBackup    = prometheus.NewDesc("cask_backup_last_seconds", "When the claim's newest stored backup was taken, Unix time.", ofStoredClaim, nil)
	descDamaged       = prometheus.NewDesc("cask_backup_damaged", "Backups of the claim in which verification has found damage.", ofStoredClaim, nil)
	descNewestDamaged = prometheus.NewDesc("cask_backup_newest_damaged", "1 while the claim's newest backup is damaged.", ofStoredClaim, nil)
	descVerified      = prometheus.NewDesc("cask_backup_verified_seconds", "When the last complete round of verification began, Unix time.", ofStoredClaim, nil)
	descVerifyDue     = prometheus.NewDesc("cask_backup_verification_due_seconds", "When the present round of verification should be complete, Unix time.", ofStoredClaim, nil)
	descPointsDamaged = prometheus.NewDesc("cask_replication_damaged", "1 while stored points of the Replication are damaged.", ofReplication, nil)

	descPolicyProblem = prometheus.NewDesc("cask_protection_problem", "1 for each condition of a policy that is False.", []string{"policy", "claim_namespace", "condition", "reason"}, nil)
	descNext          = prometheus.NewDesc("cask_protection_next_seconds", "When the claim's next snapshot is due, Unix time. Absent while a known cause delays it.", ofClaim, nil)
	descProven        = prometheus.NewDesc("cask_drill_proven_backup_seconds", "When the claim's newest backup that has passed a drill was taken, Unix time.", ofClaim, nil)
	descDrillFailed   = prometheus.NewDesc("cask_drill_failed", "1 from a failed drill of the claim until one passes.", ofClaim, nil)
	descDrillOverdue  = prometheus.NewDesc("cask_drill_overdue_seconds", "When the claim is overdue unless a drill passes, Unix time.", ofClaim, nil)
	descDrillStep     = prometheus.NewDesc("cask_drill_step_seconds", "Duration of a step of the claim's last drill, if that has passed.", slices.Concat(ofClaim, []string{"step"}), nil)
)

func init() {
	described = append(described, descStoreReady, descLastBackup, descDamaged, descNewestDamaged, descVerified, descVerifyDue, descPointsDamaged,
		descPolicyProblem, descNext, descProven, descDrillFailed, descDrillOverdue, descDrillStep)
}

func (c *collector) collectProof(ctx context.Context, w writer, policies []v1alpha1.ProtectionPolicy) {
	for i := range policies {
		w.policyProof(&policies[i])
	}
	var (
		stores       v1alpha1.BackupStoreList
		backups      v1alpha1.BackupList
		replications v1alpha1.ReplicationList
	)
	for _, list := range []client.ObjectList{&stores, &backups, &replications} {
		if err := c.cache.List(ctx, list, client.UnsafeDisableDeepCopy); err != nil {
			ctrl.LoggerFrom(ctx).Error(err, "the metrics of stores and of verification are missing in this scrape")
			return
		}
	}
	for i := range stores.Items {
		s := &stores.Items[i]
		w.gauge(descStoreReady, boolean(meta.IsStatusConditionTrue(s.Status.Conditions, v1alpha1.ConditionReady)), s.Name)
	}
	for i := range replications.Items {
		r := &replications.Items[i]
		w.gauge(descPointsDamaged, boolean(meta.IsStatusConditionFalse(r.Status.Conditions, v1alpha1.ConditionIntact)), r.Name, r.Namespace)
	}
	w.verification(backups.Items)
}

// timestamp writes nothing for nil.
func (w writer) timestamp(d *prometheus.Desc, t *metav1.Time, labels ...string) {
	if !t.IsZero() {
		w.gauge(d, float64(t.Unix()), labels...)
	}
}

// verification also covers claims that are deleted, or have no policy. A volume without a claim
// appears under its own name.
func (w writer) verification(all []v1alpha1.Backup) {
	claims := map[[3]string][]*v1alpha1.Backup{}
	for i := range all {
		if b := &all[i]; !b.Imported() {
			key := [3]string{b.Spec.Store, cmp.Or(b.Spec.Source.Claim.Name, b.Spec.Source.Volume), b.Spec.Source.Claim.Namespace}
			claims[key] = append(claims[key], b)
		}
	}
	for key, backups := range claims {
		s := proof.Summarize(backups)
		if s.Newest == nil {
			continue
		}
		w.timestamp(descLastBackup, proof.TakenAt(s.Newest), key[:]...)
		w.gauge(descDamaged, float64(len(s.Damaged)), key[:]...)
		w.gauge(descNewestDamaged, boolean(s.NewestDamaged()), key[:]...)
		w.timestamp(descVerified, s.CoveredAt, key[:]...)
		w.timestamp(descVerifyDue, &metav1.Time{Time: s.DueAt}, key[:]...)
	}
}

func (w writer) policyProof(p *v1alpha1.ProtectionPolicy) {
	for _, c := range p.Status.Conditions {
		if c.Status == metav1.ConditionFalse {
			w.gauge(descPolicyProblem, 1, p.Name, p.Namespace, c.Type, c.Reason)
		}
	}
	for _, c := range p.Status.Claims {
		if c.WhyNot == "" {
			w.timestamp(descNext, c.Next, p.Name, c.Name, p.Namespace)
		}
	}
	if p.Spec.Drill == nil || p.Status.Proof == nil {
		return
	}
	for _, c := range p.Status.Proof.Claims {
		w.gauge(descDrillFailed, boolean(c.Failure != ""), p.Name, c.Name, p.Namespace)
		w.timestamp(descProven, c.ProvenBackupAt, p.Name, c.Name, p.Namespace)
		w.timestamp(descDrillOverdue, c.OverdueAt, p.Name, c.Name, p.Namespace)
		if c.LastDrill == nil || c.LastDrill.Outcome != v1alpha1.DrillPassed {
			continue
		}
		seconds := map[string]int64{} // a name that is there twice would fail the whole scrape
		for _, step := range c.LastDrill.Steps {
			seconds[step.Name] += step.Seconds
		}
		for step, n := range seconds {
			w.gauge(descDrillStep, float64(n), p.Name, c.Name, p.Namespace, step)
		}
	}
}
