package volume

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/description"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/pkg/quorum"
)

// need is a reason for a volume to have pods. The zero value means that there is none.
type need struct {
	reason, message string
	task            string // a sleeping volume wakes for it in its turn; empty: at once
	yields          bool   // it also waits for room on the nodes
}

func needNow(reason, format string, args ...any) need {
	return need{reason: reason, message: fmt.Sprintf(format, args...)}
}

func needInTurn(task, reason, format string, args ...any) need {
	return need{reason: reason, message: fmt.Sprintf(format, args...), task: task}
}

// findNeed returns the first reason to be awake. Those that cannot wait come first.
func (p *pass) findNeed() need {
	all := []func() need{p.findUser, p.findRequest, p.findSnapshotWork, p.findChange, p.findLoss, p.findDeletedSnapshot, p.findOldDescription, p.findEncryptionWork, p.findCheck}
	if !p.want.Asleep() {
		all = append(all, p.findFault, p.findFragileQuorum, p.findRecentUse)
	}
	for _, find := range all {
		if n := find(); n.reason != "" {
			return n
		}
	}
	return need{}
}

func (p *pass) findUser() need {
	v := p.Volume
	until, err := v.AwakeUntil()
	switch {
	case !v.MaySleep():
		return needNow("SleepOff", "spec.sleepAfter is not set")
	case v.InUse():
		return needNow("InUse", "it is attached to a node, or open to initiators")
	case v.Labels[v1alpha1.LabelReplication] != "" && v.DeletionTimestamp == nil:
		return needNow("Replication", "a Replication reads or writes it")
	case err != nil:
		return needNow("BadAnnotation", "annotation %s is not a time such as 2030-01-31T18:00:00Z; correct or remove it", v1alpha1.AnnotationAwakeUntil)
	case !until.IsZero() && !p.passed(until, 0):
		return needNow("KeptAwake", "annotation %s has a time in the future", v1alpha1.AnnotationAwakeUntil)
	case len(p.neighbors.awakeCopies) > 0:
		return needNow("CloneReads", "volume %s reads from one of its snapshots", slices.Min(p.neighbors.awakeCopies))
	}
	return need{}
}

func repairing(v *v1alpha1.Volume) bool { return v.Status.Repair != nil && !v.Status.Repair.Ended }

// findRequest looks for work that someone waits for.
func (p *pass) findRequest() need {
	v := p.Volume
	verify := v.Annotations[v1alpha1.AnnotationVerify]
	switch {
	case v.RollingBack():
		return needNow("Rollback", "it is rolled back to snapshot %s", v.Status.Rollback.Snapshot)
	case repairing(v):
		return needNow("Repair", "a repair was requested")
	case verify != "" && (v.Status.Verification == nil || v.Status.Verification.Request != verify):
		return needNow("Comparison", "a comparison was requested")
	case v.Spec.Size.Value() > v.CurrentSize():
		return needNow("Growth", "it grows to %s", v.Spec.Size.String())
	}
	return need{}
}

func (p *pass) findSnapshotWork() need {
	if names := p.nameSnapshots(awaitsTarget); names != nil {
		return needNow("Snapshot", "snapshot %s is taken or compared", slices.Min(names))
	}
	if names := p.nameSnapshots(isUploading); names != nil {
		return needNow("Backup", "snapshot %s is uploaded", slices.Min(names))
	}
	return need{}
}

// findDeletedSnapshot looks for a snapshot to drop. No one waits for that, and many come at once.
func (p *pass) findDeletedSnapshot() need {
	if names := p.nameSnapshots(func(x *v1alpha1.Snapshot) bool { return x.Status.Releasing && !x.Status.Released }); names != nil {
		return needInTurn(v1alpha1.TaskDrop, "Snapshot", "snapshot %s must be dropped", slices.Min(names))
	}
	return need{}
}

// findOldDescription keeps a recovery from the disks from giving the data to a former claim. Targets
// of releases without descriptions remove status.described.
func (p *pass) findOldDescription() need {
	if p.want.Described == "" || p.want.Described == description.Summary(p.Volume) {
		return need{}
	}
	n := needInTurn(v1alpha1.TaskDescribe, "Description", "its extents must learn that its claim has changed")
	n.yields = true
	return n
}

func (p *pass) nameSnapshots(matches func(*v1alpha1.Snapshot) bool) (names []string) {
	for i := range p.neighbors.snapshots {
		if x := &p.neighbors.snapshots[i]; matches(x) {
			names = append(names, x.Name)
		}
	}
	return names
}

func isUploading(x *v1alpha1.Snapshot) bool {
	return x.DeletionTimestamp == nil && x.Annotations[v1alpha1.AnnotationUploading] != ""
}

// awaitsTarget reports whether a Snapshot asks the target to take or compare it (authority/kube).
func awaitsTarget(x *v1alpha1.Snapshot) bool {
	switch {
	case x.Status.Releasing, x.Status.Released:
		return false
	case x.Taken():
		since, err := strconv.ParseUint(x.Annotations[v1alpha1.AnnotationCompare], 10, 62)
		return err == nil && (x.Status.Difference == nil || x.Status.Difference.Since != int64(since))
	}
	return x.DeletionTimestamp == nil && x.Status.Seq == 0
}

// findChange looks for changes of replicas and data that only a target can make. A replica that
// has no place yet is none: the operator looks for one while the volume sleeps.
func (p *pass) findChange() need {
	v := p.Volume
	for _, r := range p.want.Replicas {
		switch {
		case r.Leaving != "" && !r.Releasing:
			return needInTurn(v1alpha1.TaskRepair, "ReplicaLeaves", "replica %s leaves (%s)", r.ID, r.Leaving)
		case r.Leaving == "" && !members.Votes(p.want, r):
			return needInTurn(v1alpha1.TaskRepair, "Rebuild", "replica %s must be rebuilt", r.ID)
		}
	}
	if level, err := quorum.LevelOf(v.Spec.Consistency, v.Spec.Zones); err == nil && p.want.Level != "" && string(level) != p.want.Level {
		return needInTurn(v1alpha1.TaskRepair, "LevelChanges", "its level changes to %s", level)
	}
	if v.Copying() && (!v.Linked() && !v.InBin() || p.want.Source == nil || p.want.Source.Urgent) {
		return needInTurn(v1alpha1.TaskRepair, "Copying", "it has not copied its source yet")
	}
	return need{}
}

// The intervals of checks. A volume that stays awake has the same, by the clocks of its processes.
const (
	compareEvery = 7 * 24 * time.Hour
	compareAgain = 12 * time.Hour // after a comparison without a result
	scrubEvery   = 30 * 24 * time.Hour
	maxRoomDelay = 7 * 24 * time.Hour // then a check that waits for room preempts other pods
)

// findCheck looks for a scrub or comparison that is due. A target begins one only as its task, so
// a volume that is awake for something else sleeps first.
func (p *pass) findCheck() need {
	task := p.want.Sleep.Task
	scrubbed, compared, interval := p.Volume.CreationTimestamp, p.Volume.CreationTimestamp, compareEvery
	if p.want.Scrubbed != nil {
		scrubbed = *p.want.Scrubbed
	}
	if last := p.want.Verification; last != nil {
		if compared = last.Ended; last.Failed != "" {
			interval = compareAgain
		}
	}
	switch {
	case (p.want.Asleep() || task == v1alpha1.TaskScrub) && p.passed(scrubbed.Time, scrubEvery):
		return p.checkIfWhole(needInTurn(v1alpha1.TaskScrub, "Scrub", "a scrub is due"), scrubbed.Add(scrubEvery))
	case (p.want.Asleep() || task == v1alpha1.TaskScrub || task == v1alpha1.TaskCompare) && len(p.want.Voters) > 1 && p.passed(compared.Time, interval):
		return p.checkIfWhole(needInTurn(v1alpha1.TaskCompare, "Comparison", "a comparison is due"), compared.Add(interval))
	}
	return need{}
}

// maxCheckDelay is how long a check waits for a replica's node. A volume that wakes without it
// stays awake until it returns.
const maxCheckDelay = 24 * time.Hour

// checkIfWhole puts a check off for a short time while a replica of a sleeping volume is away, or
// its node is drained.
func (p *pass) checkIfWhole(check need, due time.Time) need {
	if p.want.Asleep() && len(p.want.Sleep.Drained) > 0 && !p.passed(due, maxCheckDelay) {
		return need{}
	}
	check.yields = !p.passed(due, maxRoomDelay)
	for _, c := range p.want.Conditions {
		if p.want.Asleep() && c.Type == v1alpha1.ConditionHealthy && c.Status == metav1.ConditionFalse && !p.passed(c.LastTransitionTime.Time, maxCheckDelay) {
			return need{}
		}
	}
	return check
}

// findFault looks for what keeps a volume from counting as healthy.
func (p *pass) findFault() need {
	falling := p.want.SleepPhase() == v1alpha1.PhaseFallingAsleep
	for _, c := range p.want.Conditions {
		harmless := slices.Contains([]string{v1alpha1.ConditionDeleting, v1alpha1.ConditionPrefix, v1alpha1.ConditionGrowable}, c.Type) ||
			falling && c.Type == v1alpha1.ConditionServing || c.Reason == v1alpha1.ReasonEncrypting // findChange sees its moves
		if c.Status == metav1.ConditionFalse && !harmless {
			return needNow("NotHealthy", "condition %s is False", c.Type)
		}
	}
	for _, r := range p.inUse() {
		if n := p.node(r.Node); r.State != v1alpha1.ReplicaInSync || p.whyAway(r).Reason != "" || beingEmptied(n) {
			return needNow("NotHealthy", "replica %s is not in sync, or its node is not ready, cordoned or tainted", r.ID)
		}
	}
	if !falling && (p.want.State != v1alpha1.VolumeHealthy || !p.hasLiveTarget()) || p.want.Exposed > 0 {
		return needNow("NotHealthy", "no target has reported that all is well")
	}
	return need{}
}

// findFragileQuorum keeps a volume awake that continues without a node only if its target runs at
// the time. A new target would have to wait for that node.
func (p *pass) findFragileQuorum() need {
	v := p.wantedVolume()
	for _, r := range p.inUse() {
		if members.WritesWithout(v, r.ID) && !members.CanServeFrom(v, func(node string) bool { return node != r.Node }) {
			return needNow("Consistency", "at level %s it could not wake while node %s is down", members.Quorum(v).Level, r.Node)
		}
	}
	return need{}
}

// minAwake gives a new target time to hear of damage, and a snapshot time to get its clone.
const minAwake = 10 * time.Second

func (p *pass) findRecentUse() need {
	s, after := p.want.Sleep, time.Duration(0)
	if !p.Volume.InBin() {
		after = p.Volume.Spec.SleepAfter.Duration
	}
	if !p.passed(s.UnusedSince.Time, after) || p.want.Awake() && !p.passed(s.Since.Time, minAwake) {
		return needNow("RecentUse", "it sleeps when it has not been used for %s", after)
	}
	return need{}
}
