// Package ownership asks the API server which host a volume belongs to. It has
// no state.
package ownership

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/publishcontext"
)

// Reader reads Volumes and Nodes.
type Reader struct{ Client client.Reader }

// Owner is the NQN of the one host that may use a volume now; empty when none
// may.
func (r Reader) Owner(ctx context.Context, volume string) (hostNQN string, err error) {
	var v v1alpha1.Volume
	err = r.Client.Get(ctx, client.ObjectKey{Name: volume}, &v)
	if apierrors.IsNotFound(err) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("look up whose volume %s is: %w", volume, err)
	}
	if a := v.Spec.Attachment; a != nil {
		return publishcontext.HostNQN(a.Node, a.ID), nil
	}
	return "", nil
}

// Detached reports whether a volume has no writer, and this node cannot get its attachment back.
// Volume and Node must agree, so that an object that was edited or lost does not fail any I/O.
func (r Reader) Detached(ctx context.Context, node, volume string) (bool, error) {
	var v v1alpha1.Volume
	if err := r.Client.Get(ctx, client.ObjectKey{Name: volume}, &v); client.IgnoreNotFound(err) != nil {
		return false, fmt.Errorf("look up whose volume %s is: %w", volume, err)
	}
	reads := slices.ContainsFunc(v.Spec.Readers, func(a v1alpha1.VolumeAttachment) bool { return a.Node == node })
	if _, withdrawn := v.Annotations[v1alpha1.AnnotationFenced]; withdrawn || reads || v.Spec.Attachment != nil {
		return false, nil
	}
	if v.Fenced() { // a Replication has withdrawn the attachment, and never gives it back
		return true, nil
	}
	var n corev1.Node
	if err := r.Client.Get(ctx, client.ObjectKey{Name: node}, &n); err != nil {
		return false, fmt.Errorf("look up the volumes of node %s: %w", node, err)
	}
	isVolume := func(a corev1.AttachedVolume) bool { return strings.HasSuffix(string(a.Name), "^"+volume) }
	return !slices.ContainsFunc(n.Status.VolumesAttached, isVolume), nil
}
