package volume

import (
	"context"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

// A volume whose source is a backup reads it from a mover of its own, as a clone reads from another
// target. The operator never opens the bucket: the target reports what the mover answers.
//
//	what is known                          what is done
//	-------------------------------------  ----------------------------------------------------
//	the ID is bad, the store is missing,   The volume gets no place.
//	or does not allow the namespace
//	all is well                            The source is recorded as urgent: copying starts at
//	                                       once, and keeps the volume awake. The mover starts
//	                                       together with the volume's other pods.
//	the store changes later                The mover follows. Namespaces are not checked again.
//	the store is deleted later             The mover stays as it is.
//	the status was lost                    The source is recorded again without checks: only
//	                                       the data says whether it is still needed.
//	everything is copied                   The mover and its Service are deleted.

// recheckStore is how often a restore that waits looks at its BackupStore, which is not watched.
const recheckStore = 10 * time.Second

// restore is the part of a pass that is about a backup as the source.
type restore struct{ *pass }

func (g gatherer) readBackupStore(ctx context.Context, s *State) error {
	id, err := backups.ParseID(s.Volume.RestoresFrom())
	if err != nil {
		return nil //nolint:nilerr // the condition Placed reports it
	}
	var store v1alpha1.BackupStore
	if err = g.cache.Get(ctx, client.ObjectKey{Name: id.Store}, &store); err == nil {
		s.Source.Store = &store
	}
	return client.IgnoreNotFound(err)
}

// recordSource reports whether the pass can go on.
func (r restore) recordSource() bool {
	if !r.Volume.Copying() {
		r.removeMover()
		return true
	}
	if r.want.Source == nil {
		if reason, message := r.refuse(); reason != "" {
			r.finding(v1alpha1.ConditionPlaced, metav1.ConditionFalse, reason, message)
			r.again(recheckStore)
			return false
		}
		r.want.Source = &v1alpha1.VolumeSourceStatus{}
	}
	r.want.Source.Volume, r.want.Source.Seq, r.want.Source.Urgent = r.Volume.RestoresFrom(), mover.ServedSeq, true
	r.updateSourceKey()
	return true
}

// refuse says why the restore must not begin. Only administrators create Volumes without a claim.
func (r restore) refuse() (reason, message string) {
	id, err := backups.ParseID(r.Volume.RestoresFrom())
	if err == nil && r.Source.Store == nil {
		return "SourceMissing", describeMissingStore(id)
	}
	if namespace, _, claimed := strings.Cut(r.Volume.Spec.Claim, "/"); err == nil && claimed {
		err = backups.CheckNamespace(r.Source.Store, namespace)
	}
	if err != nil {
		return "SourceRefused", err.Error()
	}
	return "", ""
}

func describeMissingStore(id backups.ID) string {
	return fmt.Sprintf("BackupStore %s does not exist; create it for the bucket that has %s", id.Store, id)
}

// addMoverKeys derives the keys between mover and target from the valid key of the volume.
func addMoverKeys(secret *corev1.Secret) {
	own, _ := peer.MoverKey(secret.Data[peer.KeyFile])
	source, _ := peer.SnapshotKey([]byte(own))
	secret.Data[peer.MoverFile], secret.Data[peer.SourceFile] = []byte(own), []byte(source)
}

// reconcileService keeps the address of the mover in the status.
func (r restore) reconcileService() {
	id, err := backups.ParseID(r.Volume.RestoresFrom())
	if err != nil { // it needs no backup
		return
	}
	if ip := r.maintainService(r.settings.RestoreService(r.Volume, id.Store), hostOf(r.want.Source.Address), false); ip != "" {
		r.want.Source.Address = hostPort(ip, v1alpha1.PortSnapshots)
	}
}

// reconcileMover needs no turn for an update, which interrupts nothing.
func (r restore) reconcileMover() {
	id, err := backups.ParseID(r.Volume.RestoresFrom())
	if err != nil { // it needs no backup
		return
	}
	if meta.IsStatusConditionFalse(r.want.Conditions, v1alpha1.ConditionSource) {
		r.again(recheckStore)
	}
	have, exists := r.Deployments[resources.RestoreName(r.Volume.Name)]
	if r.Source.Store == nil && !exists {
		r.finding(v1alpha1.ConditionPodsReady, metav1.ConditionFalse, "SourceMissing", describeMissingStore(id))
		return
	}
	r.reportPodProblem("the mover of the restore", r.newest(v1alpha1.RoleMover, ""))
	if r.Source.Store == nil {
		return
	}
	switch want := r.settings.Tolerating(r.poolsInUse()...).RestoreDeployment(r.Volume, r.Source.Store); {
	case !exists:
		r.plan.Create = append(r.plan.Create, want)
	case r.undoDeploymentEdits(&have, want) && isOutdated(&have, want):
		r.plan.Update = append(r.plan.Update, withNewSpec(&have, want))
	}
}

func (r restore) removeMover() {
	name := resources.RestoreName(r.Volume.Name)
	if d, ok := r.Deployments[name]; ok && d.DeletionTimestamp == nil {
		r.plan.Delete = append(r.plan.Delete, &d)
	}
	if svc, ok := r.Services[name]; ok && svc.DeletionTimestamp == nil {
		r.plan.Delete = append(r.plan.Delete, &svc)
	}
}
