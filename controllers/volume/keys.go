package volume

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/pkg/nvme/dhchap"
)

// Keys describes the Secret that nodes authenticate with.
type Keys struct {
	Secret types.UID // of the Secret; empty when there is none
	Owner  types.UID // of what owns it; empty when nothing does
	Good   bool      // it has keys of the right form
	Digest string    // tells them from other keys
	// Fresh has keys for a new Secret, if there is none.
	Fresh dhchap.Secrets
}

// usable reports whether a target may be started with them.
func (k Keys) usable(v *v1alpha1.Volume) bool {
	return k.Secret != "" && k.Good && (k.Owner == "" || k.Owner == v.UID)
}

const (
	reasonMakingKeys = "MakingKeys"
	// recheckNewSecret is the delay before a new Secret is read. Secrets are not watched.
	recheckNewSecret = 200 * time.Millisecond
)

// readNodeKeys checks the Secret. The State gets only a digest of its keys.
func (g gatherer) readNodeKeys(ctx context.Context, s *State) (err error) {
	if !s.Volume.NodesAuthenticate() {
		return nil
	}
	var secret corev1.Secret
	err = g.api.Get(ctx, client.ObjectKey{Namespace: g.namespace, Name: v1alpha1.AuthSecretName(s.Volume.Name)}, &secret)
	if apierrors.IsNotFound(err) {
		s.Keys.Fresh, err = dhchap.NewSecrets()
		return err
	}
	if err != nil {
		return err
	}
	s.Keys.Secret = secret.UID
	if owner := metav1.GetControllerOf(&secret); owner != nil {
		s.Keys.Owner = owner.UID
	}
	have := dhchap.Secrets{Host: string(secret.Data[v1alpha1.KeyDHCHAPHost]), Controller: string(secret.Data[v1alpha1.KeyDHCHAPController])}
	s.Keys.Good = have.Check() == nil
	s.Keys.Digest = fmt.Sprintf("%.8x", sha256.Sum256([]byte(have.Host+have.Controller)))
	return nil
}

// reconcileNodeKeys creates the volume's keys before its target starts. They are not replaced
// while a node uses the volume, because the node could not reconnect.
func (p *pass) reconcileNodeKeys() {
	if !p.Volume.NodesAuthenticate() {
		return
	}
	name := v1alpha1.AuthSecretName(p.Volume.Name)
	what := fmt.Sprintf("Secret %s in namespace %s", name, p.settings.Namespace)
	given, holder := p.recordGivenKeys(), p.findKeyHolder()
	var reason, message string
	switch {
	case p.Keys.usable(p.Volume) && given != "" && given != p.Keys.Digest:
		reason, message = "SecretChanged", fmt.Sprintf("%s has other keys than %s was given, so the next target will not admit it; "+
			"restore the Secret from a backup, or delete the pods that use the volume", what, holder)
	case p.Keys.usable(p.Volume):
		p.finding(v1alpha1.ConditionSecret, metav1.ConditionTrue, "SecretUsable", what+" has the keys that nodes authenticate with")
		return
	case p.Keys.Secret != "" && p.Keys.Good:
		reason, message = "SecretOfAnother", fmt.Sprintf("%s belongs to another object that had the name %s, so no target is started with it; delete it, and a new one is created for this volume", what, p.Volume.Name)
	case p.Keys.Secret != "":
		reason, message = "SecretDamaged", fmt.Sprintf("%s has no keys of the form DHHC-1 in %s and %s, so no target is started with it and no node is admitted; "+
			"restore it from a backup, or delete it and the pods that use the volume: new keys are then created", what, v1alpha1.KeyDHCHAPHost, v1alpha1.KeyDHCHAPController)
	case holder != "":
		reason, message = "SecretMissing", fmt.Sprintf("%s is missing, and %s has the volume open with the keys that were in it, so the next target cannot start; "+
			"restore it from a backup, or delete the pods that use the volume: new keys are then created", what, holder)
	default:
		p.plan.Create = append(p.plan.Create, p.settings.AuthSecret(p.Volume, p.Keys.Fresh))
		p.finding(v1alpha1.ConditionSecret, metav1.ConditionFalse, reasonMakingKeys, what+" is being created; if this persists, see the log of cask-operator")
		p.again(recheckNewSecret)
		return
	}
	if spec := p.Volume.Spec; holder != "" && spec.Share && spec.IsOpen() {
		message += ". An open share keeps its own pod, so also close the share meanwhile: remove spec.nfsAllow and spec.smbSecret"
	}
	p.finding(v1alpha1.ConditionSecret, metav1.ConditionFalse, reason, message)
	if holder != "" {
		p.reportUnreachable(reason, message)
	}
	p.again(retrySecret)
}

// recordGivenKeys keeps in the status which keys an attachment has got, for as long as it exists.
// It returns their digest, or nothing.
func (p *pass) recordGivenKeys() string {
	all := slices.Concat(p.Volume.Spec.Clients.Attachments(), p.Volume.Attachments())
	id, digest, _ := strings.Cut(p.want.Target.Keys, ":")
	_, withdrawn := p.Volume.Annotations[v1alpha1.AnnotationFenced]
	switch {
	case withdrawn && len(all) == 0, slices.ContainsFunc(all, func(a v1alpha1.VolumeAttachment) bool { return a.ID == id }):
		return digest
	case len(all) > 0 && p.Keys.usable(p.Volume) && p.Keys.Digest != "":
		p.want.Target.Keys = all[0].ID + ":" + p.Keys.Digest
	default:
		p.want.Target.Keys = ""
	}
	return ""
}

// findKeyHolder names the node that uses the volume with keys that it was given, or whose
// attachment may be restored. It returns "" if there is none.
func (p *pass) findKeyHolder() string {
	d, built := p.Deployments[resources.TargetName(p.Volume.Name)]
	started := built && d.Spec.Template.Annotations[resources.AnnotationKeys] != ""
	if !started && p.want.Target.Keys == "" {
		return "" // there have never been any
	}
	if all := p.Volume.Users(); len(all) > 0 {
		return "node " + all[0].Node
	}
	if _, withdrawn := p.Volume.Annotations[v1alpha1.AnnotationFenced]; withdrawn {
		return "the node that it was withdrawn from"
	}
	return ""
}
