package explain

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/backups"
)

// maxBackupRows bounds the table of a volume's backups.
const maxBackupRows = 5

// gatherVolumeBackups finds none in a cluster of an older release, or without the right to list them.
func (g *gatherer) gatherVolumeBackups(ctx context.Context) error {
	if g.facts.Volume == nil {
		return nil
	}
	var all v1alpha1.BackupList
	err := g.List(ctx, &all, client.MatchingLabels{v1alpha1.LabelSeries: backups.SeriesOf(g.facts.Volume)})
	if err != nil && !meta.IsNoMatchError(err) && !apierrors.IsForbidden(err) && !apierrors.IsNotFound(err) && !apierrors.IsBadRequest(err) {
		return fmt.Errorf("list the backups of volume %s: %w", g.facts.Volume.Name, err)
	}
	g.facts.VolumeBackups = slices.DeleteFunc(all.Items, func(b v1alpha1.Backup) bool { return b.Imported() })
	slices.SortFunc(g.facts.VolumeBackups, func(a, b v1alpha1.Backup) int { return b.Spec.Source.TakenAt.Compare(a.Spec.Source.TakenAt.Time) })
	return nil
}

// uploadFindings names, for each store, the oldest backup in trouble. Later ones wait for it.
func uploadFindings(f *Facts) (all []Finding) {
	told := map[string]bool{}
	for _, b := range slices.Backward(f.VolumeBackups) {
		next := "follow the message; it is tried again by itself. See also kubectl describe backupstore " + b.Spec.Store
		if c := meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionReady); b.InTrouble() && !told[b.Spec.Store] {
			told[b.Spec.Store] = true
			all = append(all, one(next, "Backup %s has waited %s for its upload: %s: %s", b.Name, f.age(b.Spec.Source.TakenAt.Time), c.Reason, c.Message)...)
		}
		if c := meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionMaintained); c != nil {
			all = append(all, one(next, "Its backups in store %s do not expire, and their locks are not renewed: %s: %s", b.Spec.Store, c.Reason, c.Message)...)
		}
	}
	if i := slices.IndexFunc(f.VolumeBackups, func(b v1alpha1.Backup) bool { return b.Stored() }); i >= 0 && f.VolumeBackups[i].Status.LostBytes > 0 {
		all = append(all, one("repair the volume, and take another backup", "Its newest backup lacks %s that no replica could read.", humanBytes(f.VolumeBackups[i].Status.LostBytes))...)
	}
	return all
}

func humanBytes(n int64) string { return human(*resource.NewQuantity(n, resource.BinarySI)) }

func (p *printer) volumeBackups(f *Facts) {
	if len(f.VolumeBackups) == 0 {
		return
	}
	p.line("\nBackups")
	rows := []string{"  ID\tSTATE\tSENT\tAGE"}
	for _, b := range f.VolumeBackups[:min(len(f.VolumeBackups), maxBackupRows)] {
		rows = append(rows, fmt.Sprintf("  %s\t%s\t%s\t%s", backups.IDOf(&b), dash(b.Reason()), humanBytes(b.Status.SentBytes), f.age(b.Spec.Source.TakenAt.Time)))
	}
	p.table(rows)
	if more := len(f.VolumeBackups) - maxBackupRows; more > 0 {
		p.line("  and %d older ones", more)
	}
}
