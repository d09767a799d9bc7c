package metrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/api/meta"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

var (
	ofSeries        = []string{"store", "volume"}
	descBackups     = prometheus.NewDesc("cask_backups", "Backups of this cluster in a store, by state.", []string{"store", "state"}, nil)
	descPendingFrom = prometheus.NewDesc("cask_backup_pending_since_seconds", "When the volume's oldest backup that is not uploaded yet was taken, Unix time.", ofSeries, nil)
	descSent        = prometheus.NewDesc("cask_backup_last_sent_bytes", "Bytes that the volume's newest stored backup has sent to the bucket.", ofSeries, nil)
	descMaintained  = prometheus.NewDesc("cask_backup_maintenance_failing", "1 while deletions, expiry or the renewal of locks fail for the volume's backups.", ofSeries, nil)
)

func init() { described = append(described, descBackups, descPendingFrom, descSent, descMaintained) }

var backupStates = []string{"Pending", "Failing", "Stored", "Incomplete", "Abandoned", "Deleting"}

func stateOfBackup(b *v1alpha1.Backup) string {
	switch {
	case b.DeletionTimestamp != nil:
		return "Deleting"
	case b.InTrouble():
		return "Failing"
	case b.Pending():
		return "Pending"
	case !b.Stored():
		return "Abandoned"
	case b.Status.LostBytes > 0:
		return "Incomplete"
	}
	return "Stored"
}

// backupsOfVolume sums up the backups of one volume in one store.
type backupsOfVolume struct {
	oldestPending, newestStored *v1alpha1.Backup
	failing                     bool
}

func (v *backupsOfVolume) add(b *v1alpha1.Backup) {
	at := &b.Spec.Source.TakenAt
	if b.Pending() && (v.oldestPending == nil || at.Before(&v.oldestPending.Spec.Source.TakenAt)) {
		v.oldestPending = b
	}
	if b.Stored() && (v.newestStored == nil || v.newestStored.Spec.Source.TakenAt.Before(at)) {
		v.newestStored = b
	}
	v.failing = v.failing || meta.IsStatusConditionFalse(b.Status.Conditions, v1alpha1.ConditionMaintained)
}

func (c *collector) collectBackups(ctx context.Context, w writer) {
	var all v1alpha1.BackupList
	if err := c.cache.List(ctx, &all, client.UnsafeDisableDeepCopy); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "the metrics of backups are missing in this scrape")
		return
	}
	w.backups(all.Items)
}

func (w writer) backups(all []v1alpha1.Backup) {
	counts, volumes := map[string]map[string]int{}, map[[2]string]*backupsOfVolume{}
	for i := range all {
		b := &all[i]
		if b.Imported() {
			continue
		}
		key := [2]string{b.Spec.Store, b.Spec.Source.Volume}
		if counts[b.Spec.Store] == nil {
			counts[b.Spec.Store] = map[string]int{}
		}
		if volumes[key] == nil {
			volumes[key] = new(backupsOfVolume)
		}
		counts[b.Spec.Store][stateOfBackup(b)]++
		volumes[key].add(b)
	}
	for store, count := range counts {
		for _, state := range backupStates {
			w.gauge(descBackups, float64(count[state]), store, state)
		}
	}
	for key, v := range volumes {
		w.gauge(descMaintained, boolean(v.failing), key[:]...)
		if b := v.oldestPending; b != nil {
			w.gauge(descPendingFrom, float64(b.Spec.Source.TakenAt.Unix()), key[:]...)
		}
		if b := v.newestStored; b != nil {
			w.gauge(descSent, float64(b.Status.SentBytes), key[:]...)
		}
	}
}
