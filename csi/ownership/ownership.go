// Package ownership asks the API server which host a volume belongs to. It has
// no state.
package ownership

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/publishcontext"
)

// revoked is the owner of a volume whose attachment on this node will never be admitted again.
const revoked = "the pods that have replaced those of this node"

// Reader reads Volumes and Nodes.
type Reader struct {
	Client client.Reader
	// Node is the one that asks. It matters for volumes with several writers.
	Node string
}

// read returns the Volume of a CSI volume ID, or an empty one. several is false if the ID stands for the
// Volume's one attachment.
func (r Reader) read(ctx context.Context, handle string) (v *v1alpha1.Volume, hosts v1alpha1.Hosts, several bool, err error) {
	name, isDisk := v1alpha1.ParseHandle(handle)
	v = new(v1alpha1.Volume)
	if err := r.Client.Get(ctx, client.ObjectKey{Name: name}, v); client.IgnoreNotFound(err) != nil {
		return nil, nil, false, fmt.Errorf("look up whose volume %s is: %w", name, err)
	}
	if v.Spec.Share {
		return v, v.Spec.Clients, !isDisk, nil
	}
	return v, v.Spec.Writers, len(v.Spec.Writers) > 0, nil
}

// Owner is the NQN of the one host that may use a volume now; empty when none
// may. Of several hosts it is that of this node.
func (r Reader) Owner(ctx context.Context, volume string) (hostNQN string, err error) {
	v, hosts, several, err := r.read(ctx, volume)
	if err != nil {
		return "", err
	}
	switch own, a := hosts.On(r.Node), v.Spec.Attachment; {
	case !several && a != nil:
		return publishcontext.HostNQN(a.Node, a.ID), nil
	case !several || own == nil || own.Fence == v1alpha1.FenceWithdrawn:
		return "", nil
	case own.Fence == "":
		return publishcontext.HostNQN(own.Node, own.ID), nil
	}
	return revoked, nil
}

// Detached reports whether a volume has no writer here, and this node cannot get its attachment back.
// Volume and Node must agree, so that an object that was edited or lost does not fail any I/O.
func (r Reader) Detached(ctx context.Context, node, volume string) (bool, error) {
	v, hosts, several, err := r.read(ctx, volume)
	if err != nil {
		return false, err
	}
	reads := slices.ContainsFunc(v.Spec.Readers, func(a v1alpha1.VolumeAttachment) bool { return a.Node == node })
	_, withdrawn := v.Annotations[v1alpha1.AnnotationFenced]
	hasOne := withdrawn || reads || v.Spec.Attachment != nil
	if several && hosts.On(node) != nil || !several && hasOne {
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
