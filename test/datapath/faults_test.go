//go:build caskzfs

package datapath

import (
	"os"
	"slices"
	"syscall"

	"github.com/cask-storage/cask/pkg/replication"
)

func (v *testVolume) chooseSignal() syscall.Signal {
	return pick(v.rng, syscall.SIGTERM, syscall.SIGKILL)
}

// maybeAwaitSync leaves some rebuilds running, so that the next fault interrupts them.
func (v *testVolume) maybeAwaitSync() {
	if v.chance(60) {
		v.awaitSync()
	}
}

// beginOutage takes a replica away, if a write quorum remains.
func (v *testVolume) beginOutage() {
	running := v.listRunning()
	if len(running) <= v.writeQuorum() {
		return
	}
	v.changeDuring(v.chooseBatch(), func() { v.stopReplicas(v.chooseSignal(), pick(v.rng, running...)) })
	v.writeBatches()
}

func (v *testVolume) endOutage() {
	stopped := v.listStopped()
	if len(stopped) == 0 {
		return
	}
	v.startReplicas(pick(v.rng, stopped...))
	v.writeBatches()
	v.maybeAwaitSync()
}

// handOver takes one more replica away, and brings one back. Often there is no write quorum in
// between: the host's requests then wait, and only a minority has them.
func (v *testVolume) handOver() {
	away, leaving := v.listStopped(), pick(v.rng, v.listRunning()...)
	v.stopReplicas(v.chooseSignal(), leaving)
	if len(away) == 0 || v.chance(15) {
		away = append(away, leaving)
	}
	choose := pick(v.rng, v.chooseBatch, v.chooseCleanup, v.chooseCleanup)
	v.changeDuring(choose(), func() { v.startReplicas(pick(v.rng, away...)) })
	v.maybeAwaitSync()
	v.writeBatches()
}

func (v *testVolume) crash() {
	v.writeBatches()
	v.changeDuring(v.chooseBatch(), v.crashReplicas)
}

// crashReplicas kills all replicas at once. At least a write quorum comes back, not always the same.
func (v *testVolume) crashReplicas() {
	v.stopReplicas(syscall.SIGKILL, v.listRunning()...)
	back := v.listStopped()
	v.rng.Shuffle(len(back), func(i, j int) { back[i], back[j] = back[j], back[i] })
	// The target goes on without the others only if it sees that a write quorum has crashed.
	if v.chance(30) && !slices.ContainsFunc(back, func(p *replicaProcess) bool { return !p.crashed }) {
		back = back[:v.writeQuorum()]
	}
	v.startReplicas(back...)
	// One that was being rebuilt has kept an earlier state, of which the kill has taken nothing.
	if slices.ContainsFunc(back, func(p *replicaProcess) bool { return p.readState().Membership != replication.Member }) {
		v.startReplicas(v.listStopped()...)
	}
}

// replaceTarget stops the target and starts another one, or lets a new one take over.
func (v *testVolume) replaceTarget() {
	v.changeDuring(v.chooseBatch(), func() {
		stopOld, takeover := v.stopTarget, v.chance(50)
		v.note("%s: new target, while the old one runs: %v", v.name, takeover)
		if !takeover {
			stopOld()
		}
		v.startNextTarget()
		stopOld()
	})
	v.openDevice()
}

func (v *testVolume) startNextTarget() {
	v.synced = 0 // the new target need not wait for all of them
	v.spreadDamage()
	v.startTarget()
	v.await("the new target", func() bool { return v.target.Status().Serving })
}

// replaceDisk gives a replica an empty disk, while all others are in sync.
func (v *testVolume) replaceDisk() {
	if v.replicas == 1 {
		return
	}
	v.heal()
	p := pick(v.rng, v.members...)
	v.stopReplicas(syscall.SIGKILL, p)
	v.note("%v: replace the disk", p)
	v.must(os.RemoveAll(p.config.Dir))
	v.startReplicas(p)
	v.writeBatches()
	v.awaitSync()
}
