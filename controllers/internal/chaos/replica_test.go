package chaos

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/store"
)

// The real times are longer. A replica can vote before its first report, as a real one can.
const (
	remountTime    = 1500 * time.Millisecond // between two updates of a mounted Secret
	lockedOutTime  = 2 * time.Second         // for which a replica without its key runs before it exits
	reportDelay    = 500 * time.Millisecond  // from a connection to the first report
	reportInterval = 2 * time.Second
)

// format is what a replica decides when it creates its extent. Only the key of an encrypted one changes later.
type format struct {
	KeyID        string // empty: there is no extent; v1alpha1.KeyIDNone: it is not encrypted
	Deduplicates bool
}

func (f format) isEncrypted() bool { return f.KeyID != "" && f.KeyID != v1alpha1.KeyIDNone }

// keyMount is a pod's view of its Secret. It outlives a restart of the container.
type keyMount struct {
	ring    diskkey.Ring // empty: the Secret is missing or unusable
	updated time.Time
}

// findKeyPath returns the value of --disk-keys.
func findKeyPath(pod *corev1.Pod) string {
	for _, arg := range pod.Spec.Containers[0].Args {
		if path, ok := strings.CutPrefix(arg, "--disk-keys="); ok {
			return path
		}
	}
	return ""
}

// readMountedKeys reads the Secret that is mounted at the path of --disk-keys.
func (w *world) readMountedKeys(pod *corev1.Pod) (ring diskkey.Ring) {
	mounts := pod.Spec.Containers[0].VolumeMounts
	i := slices.IndexFunc(mounts, func(m corev1.VolumeMount) bool { return m.MountPath == findKeyPath(pod) })
	for _, v := range pod.Spec.Volumes {
		var s corev1.Secret
		if i >= 0 && v.Name == mounts[i].Name && v.Secret != nil && w.find(pod.Namespace, v.Secret.SecretName, &s) {
			ring, _ = diskkey.Parse(s.Data)
		}
	}
	return ring
}

// stepReplica plays cmd/replica: it opens the extent when it starts, and then follows the mounted keys.
func (w *world) stepReplica(p *process) {
	if time.Since(p.mount.updated) > remountTime {
		p.mount = keyMount{w.readMountedKeys(p.pod), time.Now()}
	}
	ring := p.mount.ring
	if p.format.KeyID == "" {
		p.format = p.node.readExtent(w.Context(), p.extent()).Format
		if _, ok := ring.Find(p.format.KeyID); p.format.isEncrypted() && !ok {
			p.lockOut()
		}
	}
	if _, ok := ring.Find(p.format.KeyID); !ok || p.isLockedOut() || p.format.KeyID == ring[0].ID() {
		return
	}
	if c := p.node.readExtent(w.Context(), p.extent()); c.Format == p.format {
		if p.format.KeyID = ring[0].ID(); p.store(w.Context(), c) != nil {
			p.format = c.Format
		}
	}
}

func (p *process) lockOut() { p.exitsAt = time.Now().Add(lockedOutTime) }

func (p *process) isLockedOut() bool { return !p.exitsAt.IsZero() }

// chooseFormat prepares the creation of an extent. With --disk-keys that fails without a key.
func (p *process) chooseFormat() {
	if p.format.KeyID != "" || p.isLockedOut() {
		return
	}
	f := format{KeyID: v1alpha1.KeyIDNone, Deduplicates: slices.Contains(p.pod.Spec.Containers[0].Args, "--deduplicate")}
	if findKeyPath(p.pod) != "" {
		if len(p.mount.ring) == 0 {
			p.lockOut()
			return
		}
		f.KeyID = p.mount.ring[0].ID()
	}
	p.format = f
}

func (p *process) describeStore(ctx context.Context) (r store.Report) {
	if p.format.isEncrypted() {
		r.KeyID = p.format.KeyID
	}
	if p.node.readExtent(ctx, p.extent()).Writes > 0 {
		r.Data = claimSize / 2
	}
	if p.format.Deduplicates {
		r.Deduplicated = r.Data / 2
	}
	return r
}

// storeReports has what a target has heard last of each replica, also of those that are offline now.
type storeReports struct {
	last  map[quorum.ReplicaID]store.Report
	heard map[quorum.ReplicaID]time.Time
}

// askReplicas reports whether a replica has said something new.
func (l *leader) askReplicas(ctx context.Context) bool {
	before := maps.Clone(l.stores.last)
	for id, k := range l.links {
		connected := k.to != nil && !k.to.ended && k.to.format.KeyID != "" && time.Since(k.since) > reportDelay
		if connected && time.Since(l.stores.heard[id]) > reportInterval {
			l.stores.last[id], l.stores.heard[id] = k.to.describeStore(ctx), time.Now()
		}
	}
	return !maps.Equal(before, l.stores.last)
}
