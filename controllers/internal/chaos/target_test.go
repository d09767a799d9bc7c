package chaos

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/authority/kube"
	"github.com/cask-storage/cask/controllers/internal/apitest"
	"github.com/cask-storage/cask/internal/rules/placement"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

const (
	copyTime  = 300 * time.Millisecond // that a rebuild takes
	evictTime = 2 * time.Second        // after which a failed voter may lose its vote
)

// content is what an extent holds, at the beginning of its file.
type content struct {
	Member   bool          // false: blank
	Promised history.Epoch // the highest epoch that it was told of
	Joined   history.Epoch // the last epoch in which it was in sync
	Writes   int           // of the application; the first one is the file system

	Format    format
	Snapshots []target.Snapshot
}

const contentSize = 4096

func (n *node) readExtent(ctx context.Context, name string) (c content) {
	x, err := n.gate.Open(ctx, name)
	if err != nil {
		return c
	}
	f, err := os.Open(filepath.Join(n.dir, x.Path))
	if err != nil {
		return c
	}
	defer f.Close()
	b := make([]byte, contentSize)
	_, _ = f.ReadAt(b, 0)
	_ = json.Unmarshal(bytes.TrimRight(b, "\x00"), &c) // zeroes are a blank extent
	return c
}

func (p *process) extent() string {
	return ioc.Replica{Volume: p.pod.Labels[v1alpha1.LabelVolume], ID: p.pod.Labels[v1alpha1.LabelReplica]}.ExtentName()
}

// store writes a replica's content, into a new extent if it has none.
func (p *process) store(ctx context.Context, c content) error {
	if p.chooseFormat(); p.isLockedOut() {
		return store.ErrKey
	}
	if _, err := p.node.gate.Create(ctx, p.extent(), uint64(placement.Extent(p.size))); err != nil && !errors.Is(err, ioc.ErrExists) {
		return err
	}
	_, f, err := p.node.gate.Handle(ctx, p.extent())
	if err != nil {
		return err
	}
	c.Format = p.format
	text, _ := json.Marshal(c)
	_, err = f.WriteAt(append(text, make([]byte, contentSize-len(text))...), 0)
	return errors.Join(err, f.Close())
}

// leader plays a target by the rules of pkg/volume/DESIGN.md.
type leader struct {
	w         *world
	process   *process
	name      string // of the volume
	authority *kube.Volume
	seen      string        // the version of the Volume that authority has read
	record    volume.Record // Holder is empty until it has an epoch
	links     map[quorum.ReplicaID]*link
	recovered bool
	writes    int
	serving   bool
	reported  []volume.ReplicaStatus
	told      string // the reason in the last report
	stores    storeReports

	snapshots     []target.Snapshot
	calls         chan func() // of its snapshotter
	stopSnapshots func()      // nil until it has served
}

// link is the target's connection to a replica.
type link struct {
	to     *process // nil: not connected
	locked *process // has answered that it lacks its key
	inSync bool
	since  time.Time // of the last change
}

func (w *world) newLeader(pod *corev1.Pod, p *process) *leader {
	l := &leader{w: w, process: p, name: pod.Labels[v1alpha1.LabelVolume], links: map[quorum.ReplicaID]*link{}, calls: make(chan func())}
	l.stores = storeReports{map[quorum.ReplicaID]store.Report{}, map[quorum.ReplicaID]time.Time{}}
	var err error
	cfg := apitest.InPod(w.as("cask-target"), pod.Name, pod.Spec.NodeName)
	l.authority, err = kube.New(kube.Options{Config: cfg, Volume: l.name, Pod: pod.Name, Node: pod.Spec.NodeName, Log: quiet})
	w.must(err)
	return l
}

// step does a target's next work. After an error the target exits, and the kubelet restarts it.
func (l *leader) step(ctx context.Context) error {
	if l.standsBy() {
		return nil
	}
	settings, err := l.follow(ctx)
	if err != nil {
		return err
	}
	if l.record.Holder == "" {
		return l.acquire(ctx, settings.Layout)
	}
	if err := l.connect(ctx, settings.Addresses); err != nil {
		return err
	}
	if !l.recovered {
		if err := l.recover(ctx); err != nil {
			return err
		}
	}
	if l.recovered {
		if err := errors.Join(l.rebuild(ctx), l.changeVoters(ctx, settings.Layout)); err != nil {
			return err
		}
	}
	l.serving = l.recovered && l.record.Initialized && l.writable(l.record.Voters)
	l.serveSnapshots()
	return errors.Join(l.authority.Settle(ctx, func(context.Context) error { return nil }), l.report(ctx))
}

// follow reads the Volume when it has changed.
func (l *leader) follow(ctx context.Context) (target.Settings, error) {
	var v v1alpha1.Volume
	if !l.w.find("", l.name, &v) || v.ResourceVersion != l.seen {
		now, err := l.authority.Load(ctx)
		if err != nil {
			return target.Settings{}, err
		}
		if l.record.Holder != "" && !now.Equal(l.record) {
			return target.Settings{}, kube.ErrSuperseded
		}
		l.seen = v.ResourceVersion
	}
	s, _, err := l.authority.Settings()
	return s, err
}

func (l *leader) acquire(ctx context.Context, layout volume.Layout) error {
	old, err := l.authority.Load(ctx)
	if err = cmp.Or(err, old.Check()); err != nil {
		return err
	}
	l.record = old
	next := old
	next.Epoch, next.Holder, next.Level = old.Epoch+1, l.process.pod.Name, cmp.Or(old.Level, layout.Level)
	return l.swap(ctx, next)
}

func (l *leader) swap(ctx context.Context, next volume.Record) error {
	if err := l.authority.CompareAndSwap(ctx, l.record, next); err != nil {
		return err
	}
	l.record = next
	return nil
}

// connect dials the replicas, which promise the target's epoch.
func (l *leader) connect(ctx context.Context, addresses map[quorum.ReplicaID]string) error {
	maps.DeleteFunc(l.links, func(id quorum.ReplicaID, _ *link) bool { return addresses[id] == "" })
	for id, address := range addresses {
		if k := l.links[id]; k == nil || k.to != nil && k.to.ended {
			l.links[id] = &link{since: time.Now()}
		}
		if l.links[id].to != nil {
			continue
		}
		p := l.w.dial(address)
		if p == nil || p.extent() != (ioc.Replica{Volume: l.name, ID: string(id)}).ExtentName() {
			continue
		}
		c := p.node.readExtent(ctx, p.extent())
		if c.Promised > l.record.Epoch {
			return volume.ErrSuperseded
		}
		c.Promised, c.Member = l.record.Epoch, c.Member || !l.record.Initialized
		stored := !c.Member || p.store(ctx, c) == nil
		if p.isLockedOut() {
			l.links[id].locked = p
		} else if stored {
			l.links[id] = &link{to: p, since: time.Now()}
		}
	}
	return nil
}

func (l *leader) system(voters []quorum.ReplicaID) quorum.System {
	sys, err := quorum.Config{Level: l.record.Level, Voters: voters}.System()
	l.w.must(err)
	return sys
}

func (l *leader) inSync(id quorum.ReplicaID) bool {
	k := l.links[id]
	return k != nil && k.inSync && !k.to.ended
}

func (l *leader) writable(voters []quorum.ReplicaID) bool {
	return len(voters) > 0 && l.system(voters).Write(l.inSync)
}

// recover takes the newest content of the voters, once it has heard enough of them.
func (l *leader) recover(ctx context.Context) error {
	heard := map[quorum.ReplicaID]content{}
	for _, id := range l.record.Voters {
		if k := l.links[id]; k != nil && k.to != nil {
			heard[id] = k.to.node.readExtent(ctx, k.to.extent())
		}
	}
	if !l.system(l.record.Voters).Recover(func(id quorum.ReplicaID) bool { return heard[id].Member }) {
		return nil
	}
	best := slices.MaxFunc(slices.Collect(maps.Values(heard)), func(a, b content) int {
		return cmp.Or(cmp.Compare(a.Joined, b.Joined), cmp.Compare(a.Writes, b.Writes))
	})
	l.recovered, l.writes, l.snapshots = true, best.Writes, best.Snapshots
	return nil
}

// rebuild brings replicas in sync, if one that has the content can be reached.
func (l *leader) rebuild(ctx context.Context) error {
	current := func(k *link) bool {
		if k.to == nil {
			return false
		}
		c := k.to.node.readExtent(ctx, k.to.extent())
		return c.Member && c.Writes == l.writes
	}
	all := slices.Collect(maps.Values(l.links))
	for _, k := range all {
		if k.to == nil || k.inSync {
			continue
		}
		if k.to.format.KeyID == "" && slices.ContainsFunc(all, current) { // a rebuild begins with the extent
			if errors.Is(k.to.store(ctx, content{Promised: l.record.Epoch}), store.ErrKey) {
				k.to, k.locked = nil, k.to
			}
			k.since = time.Now()
			continue
		}
		if current(k) || time.Since(k.since) > copyTime && slices.ContainsFunc(all, current) {
			k.inSync = k.to.store(ctx, l.content()) == nil
		}
	}
	if l.record.Initialized || !l.writable(l.record.Voters) {
		return nil
	}
	next := l.record
	next.Initialized = true
	return l.swap(ctx, next)
}

func (l *leader) content() content {
	return content{Member: true, Promised: l.record.Epoch, Joined: l.record.Epoch, Writes: l.writes, Snapshots: l.snapshots}
}

// changeVoters takes one step towards the layout.
func (l *leader) changeVoters(ctx context.Context, layout volume.Layout) error {
	writable := l.writable(l.record.Voters)
	behind := slices.ContainsFunc(l.record.Voters, func(id quorum.ReplicaID) bool { return !l.inSync(id) })
	if l.record.Level != layout.Level && !behind {
		next := l.record
		next.Level = layout.Level
		return l.swap(ctx, next)
	}
	for _, id := range slices.Sorted(maps.Keys(l.links)) {
		next := l.record
		next.Voters = slices.DeleteFunc(slices.Clone(next.Voters), func(v quorum.ReplicaID) bool { return v == id })
		votes, stays := slices.Contains(l.record.Voters, id), slices.Contains(layout.Replicas, id)
		failed := !writable && !l.inSync(id) && time.Since(l.links[id].since) > evictTime
		joins := !votes && stays && writable && l.inSync(id)
		leaves := votes && len(l.record.Voters) > layout.Floor() && (failed || writable && !stays)
		if joins {
			next.Voters = slices.Sorted(slices.Values(append(next.Voters, id)))
		}
		if (joins || leaves) && l.record.Initialized && l.writable(next.Voters) {
			if err := l.swap(ctx, next); !errors.Is(err, volume.ErrDenied) {
				return err
			}
		}
	}
	return nil
}

// report writes the status only when the target sees a change.
func (l *leader) report(ctx context.Context) error {
	s := target.Status{Epoch: uint64(l.record.Epoch), Serving: l.serving, Reason: "Serving"}
	s.Core.Settled = true
	if !l.serving {
		s.Reason, s.Message = "NoQuorum", "too few replicas are in sync"
	}
	for _, id := range slices.Sorted(maps.Keys(l.links)) {
		r := volume.ReplicaStatus{ID: id, Voter: slices.Contains(l.record.Voters, id), State: v1alpha1.ReplicaOffline}
		if l.inSync(id) {
			r.State = v1alpha1.ReplicaInSync
		} else if l.links[id].to != nil {
			r.State = v1alpha1.ReplicaRebuilding
		} else if p := l.links[id].locked; p != nil && !p.ended {
			r.State, r.Reason = v1alpha1.ReplicaFailed, replication.ErrKey.String()
		}
		s.Core.Replicas = append(s.Core.Replicas, r)
	}
	if news := l.askReplicas(ctx); !news && l.told == s.Reason && slices.Equal(l.reported, s.Core.Replicas) {
		return nil
	}
	l.told, l.reported, s.Stores = s.Reason, s.Core.Replicas, l.stores.last
	return l.authority.Report(ctx, s)
}

// write reports whether a write quorum has stored one more write.
func (l *leader) write(ctx context.Context) bool {
	if !l.serving || !l.writable(l.record.Voters) {
		return false
	}
	l.writes++
	for id, k := range l.links {
		k.inSync = l.inSync(id) && k.to.store(ctx, l.content()) == nil
	}
	return l.writable(l.record.Voters)
}
