package volume

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

// Source is the snapshot that a clone or restored volume reads from.
type Source struct {
	Snapshot *v1alpha1.Snapshot // nil: it does not exist
	Address  string             // of the server of its snapshots; empty: there is none yet
	Key      string             // which reads them
	// Store has the source if that is a backup; nil: it does not exist.
	Store *v1alpha1.BackupStore
}

func (g gatherer) readSource(ctx context.Context, s *State) error {
	if !s.Volume.Copying() {
		return nil
	}
	if s.Volume.RestoresFrom() != "" {
		return g.readBackupStore(ctx, s)
	}
	var name string
	if known := s.Volume.Status.Source; known != nil {
		name = known.Volume
	}
	var snapshot v1alpha1.Snapshot
	err := g.api.Get(ctx, client.ObjectKey{Name: s.Volume.Spec.Source.Snapshot}, &snapshot)
	if err == nil {
		s.Source.Snapshot, name = &snapshot, cmp.Or(name, snapshot.Spec.Volume)
	}
	if client.IgnoreNotFound(err) != nil || name == "" {
		return client.IgnoreNotFound(err)
	}
	return client.IgnoreNotFound(g.sourceAccess(ctx, name, &s.Source))
}

// sourceAccess reads the address and the key of the volume that has the snapshot.
func (g gatherer) sourceAccess(ctx context.Context, name string, into *Source) error {
	var of v1alpha1.Volume
	if err := g.cache.Get(ctx, client.ObjectKey{Name: name}, &of); err != nil {
		return err
	}
	if host, _, err := net.SplitHostPort(of.Status.Target.Address); err == nil {
		into.Address = net.JoinHostPort(host, strconv.Itoa(v1alpha1.PortSnapshots))
	}
	var secret corev1.Secret
	if err := g.api.Get(ctx, client.ObjectKey{Namespace: g.namespace, Name: v1alpha1.PeerSecretName(name)}, &secret); err != nil {
		return err
	}
	// The source's own condition reports a damaged key. That must not stop the reconciliation of its copies.
	into.Key, _ = peer.SnapshotKey(secret.Data[peer.KeyFile])
	return nil
}

const reasonWaitsForSource = "WaitsForSource"

// source records where a clone or restored volume reads from, before any object is created for it. It
// reports whether that is known.
//
//	the Snapshot                          the volume
//	------------------------------------  ---------------------------------------
//	is missing, deleted or not taken      gets no place
//	does not list the volume as a user    waits until package snapshot has done so
//	lists it, also if deleted since       records where to read from, and keeps
//	                                      that address and its key current
//	is deleted later                      copies at once
func (p *pass) source() bool {
	if !p.Volume.Copying() {
		return true
	}
	x := p.Source.Snapshot
	if have := p.want.Source; have != nil {
		have.Urgent = have.Urgent || x == nil || x.DeletionTimestamp != nil
		if p.Source.Address != "" {
			have.Address = p.Source.Address
		}
		p.updateSourceKey()
		return true
	}
	name := p.Volume.Spec.Source.Snapshot
	listed := x != nil && slices.Contains(x.Status.UsedBy, p.Volume.Name)
	wait := func(reason, message string) bool {
		p.finding(v1alpha1.ConditionPlaced, metav1.ConditionFalse, reason, message)
		p.again(retryPlacement)
		return false
	}
	switch {
	case x == nil || x.Status.Seq == 0 || !listed && (x.DeletionTimestamp != nil || !x.Taken()):
		return wait("SourceMissing", fmt.Sprintf("snapshot %s does not exist, is deleted or was not taken; create a volume from another one", name))
	case !listed:
		return wait(reasonWaitsForSource, fmt.Sprintf("snapshot %s must list the volume in status.usedBy first; if this persists, see the log of cask-operator", name))
	case p.Source.Address == "" || p.Source.Key == "":
		return wait(reasonWaitsForSource, fmt.Sprintf("volume %s, which has snapshot %s, has no target that can serve it", x.Spec.Volume, name))
	}
	p.want.Source = &v1alpha1.VolumeSourceStatus{Volume: x.Spec.Volume, Seq: x.Status.Seq, Address: p.Source.Address}
	return true
}

// updateSourceKey puts the present key of the source into the copy's Secret.
func (p *pass) updateSourceKey() {
	have := p.Peers.Secret
	if have == nil || p.peerSecretWrong(have) != "" {
		return
	}
	next := have.DeepCopy()
	if p.addSourceKeys(next); !maps.EqualFunc(next.Data, have.Data, bytes.Equal) {
		p.plan.Update = append(p.plan.Update, next)
	}
}

// addSourceKeys puts what reads the source into the volume's Secret, which has a valid key.
func (p *pass) addSourceKeys(secret *corev1.Secret) {
	if p.Source.Key != "" {
		secret.Data[peer.SourceFile] = []byte(p.Source.Key)
	}
	if p.Volume.RestoresFrom() != "" {
		addMoverKeys(secret)
	}
}

// checkAcceptedLoss tells of an annotation that the target ignores, while the volume needs it.
func (p *pass) checkAcceptedLoss() {
	if _, err := p.Volume.AcceptedLoss(); err != nil && meta.IsStatusConditionFalse(p.want.Conditions, v1alpha1.ConditionSource) {
		p.plan.Events = append(p.plan.Events, Event{Warning: true, Reason: "BadAnnotation", Message: err.Error()})
	}
}
