//go:build caskzfs

package datapath

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

// repairDifference gives one replica wrong content with good checksums, as a faulty rebuild does.
// A repair must remove it, and lose none of the host's writes meanwhile.
func (v *testVolume) repairDifference() {
	if v.replicas == 1 || len(v.damage) > 0 {
		return
	}
	v.heal()
	v.flush()
	v.awaitEqualReplicas()
	i := v.rng.IntN(v.replicas)
	wrong, right := v.members[i], v.members[(i+1)%v.replicas]
	v.stamp++
	planted := Planted{Extent: v.chooseExtent(), Stamp: pick(v.rng, v.stamp, v.stamp, zeroes)}
	v.note("%v: plant %v at %v", wrong, planted.Stamp, planted.Extent)
	wrong.call("Plant", planted, new(int))

	r := v.repairReplicas("")
	if r.Undecided && planted.Stamp == zeroes { // data does not outvote zeroes
		r = v.repairReplicas(quorum.ReplicaID(right.config.Replica))
	}
	blamesOther := slices.ContainsFunc(r.Found, func(d target.Difference) bool { return string(d.Replica) != wrong.config.Replica })
	if r.Failed != "" || blamesOther || len(r.Snapshots) > 0 || r.Rewritten > planted.Extent.Len {
		v.fail("%s: replica %v differs at %v, and the repair says: %+v", v.name, wrong, planted.Extent, *r)
	}
	v.flush()
	v.awaitEqualReplicas()
	for _, p := range v.members {
		v.checkReplica(p, snapshot{image: v.live}, damage{})
	}
}

// repairReplicas runs a repair while the host writes. These writes can make the target drop a slow
// replica. The repair then asks to be repeated, and the host pauses for that.
func (v *testVolume) repairReplicas(from quorum.ReplicaID) *target.RepairResult {
	r := v.repairOnce(from, v.writeBatches)
	if strings.Contains(r.Failed, "repeat the repair") {
		v.flush()
		v.awaitEqualReplicas()
		r = v.repairOnce(from, func() {})
	}
	return r
}

func (v *testVolume) repairOnce(from quorum.ReplicaID, meanwhile func()) (r *target.RepairResult) {
	q := volume.RepairRequest{Name: fmt.Sprint(len(v.trace)), From: from}
	v.note("%s: repair from %q", v.name, from)
	v.target.Repair(q)
	meanwhile()
	v.await("the end of the repair", func() bool { r = v.target.Status().Repaired; return r != nil && r.Request == q.Name })
	v.total.repaired += r.Rewritten
	return r
}

// Planted is content that a replica gets without its knowledge.
type Planted struct {
	Extent block.Extent
	Stamp  stamp
}
