package volume

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

// Source is what a copy copies.
type Source struct {
	Snapshot *v1alpha1.Snapshot // nil: it does not exist
	Address  string             // of the server of its snapshots; empty: there is none yet
	Key      string             // which reads them
}

func (g gatherer) source(ctx context.Context, s *Snapshot) error {
	if !s.Volume.Copying() {
		return nil
	}
	var snapshot v1alpha1.Snapshot
	if err := g.api.Get(ctx, client.ObjectKey{Name: s.Volume.Spec.Source.Snapshot}, &snapshot); err != nil {
		return client.IgnoreNotFound(err)
	}
	s.Source.Snapshot = &snapshot
	var of v1alpha1.Volume
	if err := g.cache.Get(ctx, client.ObjectKey{Name: snapshot.Spec.Volume}, &of); err != nil {
		return client.IgnoreNotFound(err)
	}
	if host, _, err := net.SplitHostPort(of.Status.Target.Address); err == nil {
		s.Source.Address = net.JoinHostPort(host, strconv.Itoa(v1alpha1.PortSnapshots))
	}
	var secret corev1.Secret
	err := g.api.Get(ctx, client.ObjectKey{Namespace: g.namespace, Name: v1alpha1.PeerSecretName(of.Name)}, &secret)
	if err == nil {
		s.Source.Key, err = peer.SnapshotKey(secret.Data[peer.KeyFile])
	}
	return client.IgnoreNotFound(err)
}

const reasonWaitsForSource = "WaitsForSource"

// source has a copy know where its content comes from, before anything is made for it. It
// reports whether that is known.
//
//	the Snapshot                          the volume
//	------------------------------------  ---------------------------------------
//	is missing, deleted or not taken      gets no place
//	does not list the volume as a user    waits until package snapshot has done so
//	lists it, also if deleted since       records where to read from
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
