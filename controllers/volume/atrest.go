package volume

import (
	"context"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/pkg/replication"
)

// Replicas encrypt their extents and change their keys themselves. The operator creates the
// default Secret, and compares what they report with the Secret.
//
//	what is known                          what is done
//	-------------------------------------  ------------------------------------------------
//	the default Secret is missing,         It is created.
//	and no extent needs it
//	the Secret is missing or unusable      No replica is restarted, and no new volume starts.
//	a replica needs a key that it lacks    That replica is not restarted: it has its data key.
//	a replica is not encrypted             It is moved, like one on an evacuated disk.
//	a replica needs a previous key         A sleeping volume wakes in its turn.

// recheckDiskKeys is how often the Secret of a settled volume is read. Secrets are not watched.
const recheckDiskKeys = 5 * time.Minute

const (
	reasonKeySecretMissing  = "SecretMissing"
	reasonKeySecretUnusable = "SecretUnusable"
)

// diskKeys describes the Secret of an encrypted volume.
type diskKeys struct {
	ids      []string // the current one first; nil: the Secret is missing or unusable
	unusable error
	fresh    string // a key for the default Secret, if that is to be created
}

func (g gatherer) readDiskKeys(ctx context.Context, s *State) error {
	name := s.Volume.Spec.KeySecret()
	if name == "" {
		return nil
	}
	var secret corev1.Secret
	err := g.api.Get(ctx, client.ObjectKey{Namespace: g.namespace, Name: name}, &secret)
	if apierrors.IsNotFound(err) && name == v1alpha1.DefaultKeySecret {
		return g.proposeDiskKey(ctx, s)
	}
	if err != nil {
		return client.IgnoreNotFound(err)
	}
	ring, unusable := diskkey.Parse(secret.Data)
	s.diskKeys = diskKeys{ids: ring.IDs(), unusable: unusable}
	return nil
}

// proposeDiskKey leaves a lost Secret missing: its restore would overwrite a new key.
func (g gatherer) proposeDiskKey(ctx context.Context, s *State) error {
	var all v1alpha1.VolumeList
	if err := g.cache.List(ctx, &all, client.UnsafeDisableDeepCopy); err != nil {
		return err
	}
	for i := range all.Items {
		v := &all.Items[i]
		if v.Spec.KeySecret() != v1alpha1.DefaultKeySecret {
			continue
		}
		if unreported, err := g.mayHaveUnreportedKey(ctx, v); err != nil || unreported || mayHaveEncryptedExtents(v) {
			return err
		}
	}
	s.diskKeys.fresh = diskkey.Generate()
	return nil
}

// mayHaveUnreportedKey reports whether a replica mounts the default Secret, and has not reported
// yet. It creates its extent some seconds before that, or long before if its target fails.
func (g gatherer) mayHaveUnreportedKey(ctx context.Context, v *v1alpha1.Volume) (bool, error) {
	isDefaultSecret := func(m corev1.Volume) bool { return m.Secret != nil && m.Secret.SecretName == v1alpha1.DefaultKeySecret }
	for _, r := range v.Status.Replicas {
		if r.KeyID != "" {
			continue
		}
		var d appsv1.Deployment
		err := g.cache.Get(ctx, client.ObjectKey{Namespace: g.namespace, Name: resources.ReplicaName(v.Name, r.ID)}, &d)
		if client.IgnoreNotFound(err) != nil {
			return false, err
		}
		if slices.ContainsFunc(d.Spec.Template.Spec.Volumes, isDefaultSecret) {
			return true, nil
		}
	}
	return false, nil
}

func mayHaveEncryptedExtents(v *v1alpha1.Volume) bool {
	_, recovering := v.Annotations[v1alpha1.AnnotationRecovering]
	adopted := meta.IsStatusConditionTrue(v.Status.Conditions, v1alpha1.ConditionRestored)
	return recovering || v.AwaitsSearch() || slices.ContainsFunc(v.Status.Replicas, func(r v1alpha1.VolumeReplica) bool {
		return isEncrypted(r) || isLockedOut(r) || adopted && r.KeyID == ""
	})
}

// isLockedOut reports whether a replica has failed to open its extent. It cannot report its key then.
func isLockedOut(r v1alpha1.VolumeReplica) bool { return r.Reason == replication.ErrKey.String() }

func isEncrypted(r v1alpha1.VolumeReplica) bool {
	return r.KeyID != "" && r.KeyID != v1alpha1.KeyIDNone
}

// reconcileEncryption sets the condition EncryptedAtRest.
func (p *pass) reconcileEncryption() {
	if !p.Volume.Spec.EncryptionAtRest {
		return
	}
	if p.diskKeys.fresh != "" {
		p.plan.Create = append(p.plan.Create, p.settings.DiskKeySecret(p.diskKeys.fresh))
		p.again(recheckNewSecret)
	}
	secret := fmt.Sprintf("Secret %s in namespace %s", p.Volume.Spec.KeySecret(), p.settings.Namespace)
	reason, message := p.diskKeys.judge(secret, p.want.Replicas)
	if reason == "" {
		p.finding(v1alpha1.ConditionEncrypted, metav1.ConditionTrue, "Encrypted",
			fmt.Sprintf("every extent is encrypted with key %s of %s; keep a copy of it outside the cluster", p.diskKeys.ids[0], secret))
		p.again(recheckDiskKeys)
		return
	}
	p.finding(v1alpha1.ConditionEncrypted, metav1.ConditionFalse, reason, message)
	p.again(retrySecret)
}

// judge returns no reason when all extents are encrypted with the current key.
func (k diskKeys) judge(secret string, replicas []v1alpha1.VolumeReplica) (reason, message string) {
	switch {
	case k.fresh != "":
		return reasonMakingKeys, secret + " is being created; if this persists, see the log of cask-operator"
	case k.unusable != nil:
		return reasonKeySecretUnusable, fmt.Sprintf("%s cannot be used: %v. Encrypted replicas that restart cannot open their data; correct the Secret", secret, k.unusable)
	case k.ids == nil:
		return reasonKeySecretMissing, fmt.Sprintf("%s does not exist. Encrypted replicas that restart cannot open their data; restore it, or create it with the entry %q",
			secret, diskkey.CurrentEntry)
	case len(replicas) == 0:
		return reasonStarting, "the volume has no replicas yet"
	}
	var r v1alpha1.VolumeReplica
	find := func(matches func(v1alpha1.VolumeReplica) bool) bool {
		i := slices.IndexFunc(replicas, func(r v1alpha1.VolumeReplica) bool {
			return !r.Released && (!r.Releasing || r.KeyID == v1alpha1.KeyIDNone) && matches(r) // plain data counts until it is deleted
		})
		r = replicas[max(i, 0)]
		return i >= 0
	}
	switch {
	case find(k.lacks):
		return v1alpha1.ReasonKeyMissing, fmt.Sprintf("replica %s on %s needs key %s, which %s lacks, so it cannot open its data after a restart; add that key as the entry %q",
			r.ID, r.Node, r.KeyID, secret, diskkey.PreviousPrefix)
	case find(isLockedOut):
		return v1alpha1.ReasonKeyMissing, fmt.Sprintf("replica %s on %s has not found its key in %s, and tries again: %s", r.ID, r.Node, secret, r.Message)
	case find(func(r v1alpha1.VolumeReplica) bool { return r.KeyID == v1alpha1.KeyIDNone }):
		return v1alpha1.ReasonEncrypting, fmt.Sprintf("replica %s on %s is not encrypted; replicas are replaced one at a time", r.ID, r.Node)
	case find(func(r v1alpha1.VolumeReplica) bool { return isEncrypted(r) && r.KeyID != k.ids[0] }):
		return v1alpha1.ReasonKeyChanges, fmt.Sprintf("replica %s on %s still needs the previous key %s; keep it in %s", r.ID, r.Node, r.KeyID, secret)
	case find(func(r v1alpha1.VolumeReplica) bool { return r.KeyID == "" }):
		return reasonStarting, fmt.Sprintf("replica %s on %s has not reported its key yet", r.ID, r.Node)
	}
	if i := slices.IndexFunc(replicas, hasLeftUnreported); i >= 0 {
		return v1alpha1.ReasonEncrypting, fmt.Sprintf("replica %s on %s has left without reporting a key, so its extent may not be encrypted; it is deleted when that node and its pool work",
			replicas[i].ID, replicas[i].Node)
	}
	return "", ""
}

// hasLeftUnreported is true also for a replica that left before the volume was to be encrypted.
func hasLeftUnreported(r v1alpha1.VolumeReplica) bool {
	return r.Releasing && !r.Released && r.KeyID == ""
}

// lacks reports whether a replica is known to need a key that the Secret does not have.
func (k diskKeys) lacks(r v1alpha1.VolumeReplica) bool {
	return isEncrypted(r) && !slices.Contains(k.ids, r.KeyID)
}

// awaitsDiskKey reports whether a new pod of a replica could not open or create its extent.
func (p *pass) awaitsDiskKey(r v1alpha1.VolumeReplica) bool {
	return p.Volume.Spec.EncryptionAtRest && (p.diskKeys.ids == nil || p.diskKeys.lacks(r))
}

// findEncryptionWork looks for work that replicas do only while they run. It waits for a replica
// that is offline, which would keep the volume awake.
func (p *pass) findEncryptionWork() need {
	c := meta.FindStatusCondition(p.want.Conditions, v1alpha1.ConditionEncrypted)
	pending := c != nil && (c.Reason == v1alpha1.ReasonKeyChanges || c.Reason == reasonStarting)
	if !pending || meta.IsStatusConditionFalse(p.want.Conditions, v1alpha1.ConditionHealthy) {
		return need{}
	}
	return needInTurn(v1alpha1.TaskDescribe, "Encryption", "its replicas must change or report their key")
}
