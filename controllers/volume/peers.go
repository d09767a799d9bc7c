package volume

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

// Peers holds the Secret with the key that the volume's target and replicas authenticate with. If
// there is no Secret, Fresh is a key for a new one.
type Peers struct {
	Secret *corev1.Secret
	Fresh  string
}

const reasonOldRelease = "OldRelease"

func (g gatherer) readPeerSecret(ctx context.Context, s *State) error {
	var secret corev1.Secret
	err := g.api.Get(ctx, client.ObjectKey{Namespace: g.namespace, Name: v1alpha1.PeerSecretName(s.Volume.Name)}, &secret)
	if apierrors.IsNotFound(err) {
		s.Peers.Fresh = peer.NewKey()
		return nil
	}
	s.Peers.Secret = &secret
	return err
}

// reconcilePeerKey creates the key of the volume's target and replicas, and requires it once every
// pod has it. It reports whether pods can be started with it.
//
//	Secret      pods without the key   what is done
//	missing     none                   made, with the key required
//	missing     some                   made
//	there       some                   nothing: they are renewed, and count until they are gone
//	there       none                   the key is required from now on
//	required    any                    nothing: it is never taken back here
//	another's   any                    nothing, and no pod is started
//	damaged     any                    nothing, and no pod is started
func (p *pass) reconcilePeerKey() bool {
	name := v1alpha1.PeerSecretName(p.Volume.Name)
	what := fmt.Sprintf("Secret %s in namespace %s", name, p.settings.Namespace)
	secret, old := p.Peers.Secret, p.findObjectWithoutKey()
	if secret == nil {
		made := p.settings.PeerSecret(p.Volume, p.Peers.Fresh)
		p.addSourceKeys(made)
		if old == "" {
			requireKey(made)
		}
		p.plan.Create = append(p.plan.Create, made)
		p.finding(v1alpha1.ConditionPeers, metav1.ConditionFalse, reasonMakingKeys, what+" is being created; if this persists, see the log of cask-operator")
		p.again(recheckNewSecret)
		return false
	}
	if wrong := p.peerSecretWrong(secret); wrong != "" {
		p.finding(v1alpha1.ConditionPeers, metav1.ConditionFalse, "SecretUnusable", fmt.Sprintf("%s %s, so no pod of the volume is started or replaced; "+
			"delete it, and a new one is created, which running pods adopt within two minutes", what, wrong))
		p.again(retrySecret)
		return false
	}
	_, required := secret.Data[peer.RequiredFile]
	switch {
	case !required && old != "":
		p.finding(v1alpha1.ConditionPeers, metav1.ConditionFalse, reasonOldRelease, fmt.Sprintf(
			"%s is from a release without keys: until it is replaced, peers that do not authenticate are served too", old))
		return true
	case !required:
		secret = secret.DeepCopy()
		requireKey(secret)
		p.plan.Update = append(p.plan.Update, secret)
	}
	p.finding(v1alpha1.ConditionPeers, metav1.ConditionTrue, "KeyRequired", "target and replicas serve only peers that authenticate with the key in "+what)
	return true
}

func requireKey(s *corev1.Secret) {
	s.Data = maps.Clone(s.Data)
	s.Data[peer.RequiredFile] = []byte("true")
}

func (p *pass) peerSecretWrong(s *corev1.Secret) string {
	if owner := metav1.GetControllerOf(s); owner != nil && owner.UID != p.Volume.UID {
		return "belongs to another object that had the name " + p.Volume.Name
	}
	if _, err := peer.ParseKey(s.Data[peer.KeyFile]); err != nil {
		return "has no valid " + peer.KeyFile + ": " + err.Error()
	}
	return ""
}

// findObjectWithoutKey names a Deployment or an unterminated pod of the volume that lacks the key.
// It returns "" if there is none.
func (p *pass) findObjectWithoutKey() string {
	for _, name := range slices.Sorted(maps.Keys(p.Deployments)) {
		d := p.Deployments[name]
		if !resources.HasPeerKey(&d.Spec.Template.Spec) {
			return "Deployment " + name
		}
	}
	for i := range p.Pods {
		pod := &p.Pods[i]
		ended := pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed // evicted ones stay in the list
		if !ended && !resources.HasPeerKey(&pod.Spec) {
			return "pod " + pod.Name
		}
	}
	return ""
}
