//go:build caskzfs

package datapath

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cask-storage/cask/internal/app/targetd/limit"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replica"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

// shape is what a volume keeps for its whole life.
type shape struct {
	replicas    int
	record      uint64 // bytes
	compression string
	backlog     int // operations; a replica that misses more is rebuilt
	extentKind
}

func (r *run) chooseShape() shape {
	s := shape{
		replicas: pick(r.rng, 1, 3, 3, 3, 3, 5), record: pick[uint64](r.rng, 4<<10, 8<<10, 8<<10, 16<<10, 64<<10),
		compression: pick(r.rng, "lz4", "lz4", "lz4", "off", "zstd"), backlog: pick(r.rng, 8, 8, 8, 48),
	}
	if s.extentKind = r.chooseExtentKind(); s.Deduplicated {
		s.record = 64 << 10
	}
	return s
}

// testVolume is a volume with its processes, its host and its shadow copy.
type testVolume struct {
	*run
	shape
	shadow
	name, dir string
	members   []*replicaProcess
	authority target.FileAuthority

	target       *target.Target
	stopTarget   func()
	targetKilled *atomic.Bool
	targets      int // how many were started

	session history.Epoch
	device  block.Device
	limiter *limit.Limiter // nil: the device has none
	load    workload
	source  *cloneSource // nil: it is no clone
	backups *backups     // nil: it has none yet

	damage    damage
	corrupted history.Seq // the snapshot that was chosen last for damage
	synced    replicaSet  // were in sync when the test last waited for that, and have run since
	killed    replicaSet  // have lost their memory or their disk since they were last in sync
}

func (r *run) createVolume(s shape, content image, source *cloneSource) *testVolume {
	v := &testVolume{run: r, shape: s, name: fmt.Sprint("v", r.volumes), dir: r.t.TempDir(), source: source, damage: damage{},
		shadow: shadow{live: slices.Clone(content), older: map[int][]stamp{}}}
	r.volumes++
	r.note("%s: create with %d bytes, %+v", v.name, content.size(), s)
	for i := range s.replicas {
		id := replica.Identity{Volume: v.name, Replica: fmt.Sprint("r", i)}
		p := &replicaProcess{run: r, bit: 1 << i, config: childConfig{Identity: id, Dir: filepath.Join(v.dir, id.Replica),
			Listen: loopback + ":0", Record: uint32(s.record), Compression: s.compression, extentKind: s.extentKind}}
		r.t.Cleanup(p.cleanUp)
		v.members = append(v.members, p)
	}
	v.startReplicas(v.members...)
	v.authority.Path = filepath.Join(v.dir, "record.json")
	r.must(v.authority.CreateRecord(volume.Record{Voters: v.buildSettings().Layout.Replicas}))
	v.startTarget()
	v.awaitSync()
	v.openDevice()
	return v
}

// destroy stops everything, and looks for leaks a last time.
func (v *testVolume) destroy() {
	v.must(v.device.Close())
	v.stopTarget()
	v.target = nil
	v.stopReplicas(syscall.SIGTERM, v.members...)
	v.checkLeaks(v.members...)
	v.must(os.RemoveAll(v.dir))
}

func (v *testVolume) buildSettings() target.Settings {
	s := target.Settings{Size: v.headSize() + v.live.size(), Addresses: map[quorum.ReplicaID]string{},
		Layout: volume.Layout{Level: quorum.Quorum, MinVoters: v.replicas}}
	for _, p := range v.members {
		id := quorum.ReplicaID(p.config.Replica)
		s.Layout.Replicas, s.Addresses[id] = append(s.Layout.Replicas, id), p.address
	}
	return s
}

// startTarget starts a target, also next to one that still runs. Its bounds are small, so that a
// short outage needs a rebuild. It is quick to go on, and slow to give up on a busy machine.
func (v *testVolume) startTarget() {
	const ms = volume.Time(time.Millisecond)
	v.targets, v.targetKilled = v.targets+1, new(atomic.Bool)
	s, bounds, instance := v.buildSettings(), volume.DefaultBounds(), fmt.Sprint("t", v.targets)
	bounds.WindowOps, bounds.BacklogOps, bounds.CopyNote = maxBatch+1, v.backlog, 2*bounds.CopyChunk
	timing := volume.Timing{Lease: 400 * ms, LeaseWait: 440 * ms, Ping: 100 * ms, Grace: 300 * ms, UncleanGrace: 400 * ms,
		Retry: 500 * ms, Dead: 30000 * ms, Pull: 30000 * ms, Evict: 30000 * ms}
	t := target.New(target.Config{
		Volume:    volume.Config{Instance: instance, Volume: v.name, Layout: &s.Layout, Size: s.Size, Timing: timing, Bounds: bounds},
		Addresses: s.Addresses, Authority: mortalAuthority{v.authority, v.targetKilled}, Log: v.newLogger(instance),
	})
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = t.Run(ctx) }) // a target that stops by itself fails the next wait
	v.target, v.stopTarget = t, func() { cancel(); wg.Wait() }
	v.t.Cleanup(v.stopTarget)
}

func (v *testVolume) newLogger(process string) *slog.Logger {
	return slog.New(slog.NewTextHandler(v.log, nil)).With("process", v.name+"/"+process)
}

func (v *testVolume) allReplicas() replicaSet { return 1<<v.replicas - 1 }

func (v *testVolume) writeQuorum() int { return v.replicas/2 + 1 }

func (v *testVolume) listRunning() []*replicaProcess {
	return slices.DeleteFunc(slices.Clone(v.members), func(p *replicaProcess) bool { return !p.isRunning() })
}

func (v *testVolume) listStopped() []*replicaProcess {
	return slices.DeleteFunc(slices.Clone(v.members), (*replicaProcess).isRunning)
}

// startReplicas gives each replica a new address, as a new pod has.
func (v *testVolume) startReplicas(ps ...*replicaProcess) {
	for _, p := range ps {
		v.note("%v: start", p)
		p.launch()
	}
	for _, p := range ps {
		p.call("Address", 0, &p.address)
	}
	v.spreadDamage()
	if v.target != nil {
		v.target.Configure(v.buildSettings())
	}
}

// stopReplicas returns when the target has noticed.
func (v *testVolume) stopReplicas(sig syscall.Signal, ps ...*replicaProcess) {
	for _, p := range ps {
		how := "stop"
		if sig == syscall.SIGKILL {
			how, v.killed = "kill", v.killed|p.bit
		}
		v.note("%v: %s", p, how)
		v.synced &^= p.bit
		v.must(p.cmd.Process.Signal(sig))
	}
	for _, p := range ps {
		p.awaitExit(sig)
	}
	v.spreadDamage()
	if v.target != nil {
		v.await("the target to notice the outage", func() bool {
			return !slices.ContainsFunc(ps, func(p *replicaProcess) bool { return v.findState(p) != "Offline" })
		})
	}
}

// findState returns what the target says about a replica.
func (v *testVolume) findState(p *replicaProcess) string {
	for _, s := range v.target.Status().Replicas {
		if string(s.ID) == p.config.Replica {
			return s.State
		}
	}
	return ""
}

func (v *testVolume) await(what string, done func() bool) {
	v.t.Helper()
	for end := time.Now().Add(*patience); !done(); time.Sleep(3 * time.Millisecond) {
		for _, p := range v.members {
			p.checkAlive()
		}
		if time.Now().After(end) {
			for _, p := range v.listRunning() {
				v.note("%v: %+v", p, p.readState())
			}
			s := v.target.Status()
			v.fail("%s: waited %v for %s; the target says: %s %+v", v.name, *patience, what, s.Message, s.Replicas)
		}
	}
}

// awaitQuorum waits until the volume serves. Rebuilds may still run.
func (v *testVolume) awaitQuorum() {
	v.await("a write quorum", func() bool { return v.target.Status().Serving })
	if session, _, _ := v.target.Session(); v.device != nil && session != v.session {
		v.beginNewSession()
	}
}

// awaitSync waits until all running replicas are in sync.
func (v *testVolume) awaitSync() {
	v.awaitQuorum()
	v.await("the running replicas to be in sync", func() bool {
		return !slices.ContainsFunc(v.listRunning(), func(p *replicaProcess) bool { return v.findState(p) != "InSync" })
	})
	for _, p := range v.listRunning() {
		v.synced, v.killed = v.synced|p.bit, v.killed&^p.bit
	}
}

// heal brings all replicas back.
func (v *testVolume) heal() {
	v.startReplicas(v.listStopped()...)
	v.awaitSync()
}

// callTarget runs a call that must end.
func (v *testVolume) callTarget(call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(v.t.Context(), *patience)
	defer cancel()
	return call(ctx)
}
