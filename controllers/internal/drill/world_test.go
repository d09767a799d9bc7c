package drill

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/rules/proof"
	"github.com/cask-storage/cask/internal/rules/pv"
)

const backupSize = 1 << 30

// What can be wrong with the backup of a claim, or with the cluster.
const (
	sound      = ""
	dirtyLog   = "dirty log" // no fault
	lostPart   = "lost part"
	wrongKey   = "wrong key"
	otherData  = "other data"
	brokenFS   = "broken file system"
	brokenLog  = "broken after its replay"
	noMount    = "cannot be mounted"
	jobFails   = "job fails"
	jobHangs   = "job hangs"
	noRoom     = "no room"
	storeAway  = "store away"
	checkOOM   = "check lacks memory"
	noNode     = "pods have no node"
	overQuota  = "over quota"
	freePV     = "binds to a free volume"
	noKeyAtAll = "no private key"
)

// world is a cluster in memory. It acts Kubernetes, the driver and the pods, each after a random
// delay, and fails the test if a plan breaks an invariant.
type world struct {
	*testing.T
	state

	random   *rand.Rand
	trouble  map[string]string // by live claim
	liveOf   map[string]string // the live claim of each restored volume
	ran      map[string]bool   // "STEP VOLUME" that have succeeded
	uids     int
	writes   int
	outcomes []string
}

func newWorld(t *testing.T, seed uint64, claims ...string) *world {
	w := &world{T: t, random: rand.New(rand.NewPCG(seed, 0)), trouble: map[string]string{}, liveOf: map[string]string{}, ran: map[string]bool{}}
	w.state = state{now: time.Date(2026, 3, 31, 2, 59, 0, 0, time.UTC), settings: resources.DefaultSettings(), key: types.NamespacedName{Namespace: "shop", Name: "p"},
		policy: &v1alpha1.ProtectionPolicy{Spec: v1alpha1.ProtectionPolicySpec{Drill: &v1alpha1.Drill{Schedule: "0 3 * * *", Timeout: "1h"}}},
		stores: map[string]*v1alpha1.BackupStore{"s3": {ObjectMeta: metav1.ObjectMeta{Name: "s3"}}},
		have:   objects{volumes: map[string]*v1alpha1.Volume{}, pvs: map[string]*corev1.PersistentVolume{}}}
	for _, name := range claims {
		w.claims = append(w.claims, claim{name: name, volume: "live-" + name, lastGood: "newest"})
	}
	return w
}

func (w *world) setJob(claims ...string) {
	w.policy.Spec.Drill.CronJob = "check"
	w.cronJob = &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{v1alpha1.AnnotationDrill: "p"}}, Spec: batchv1.CronJobSpec{Suspend: ptr.To(true)}}
	pod := &w.cronJob.Spec.JobTemplate.Spec.Template.Spec
	for _, name := range claims {
		pod.Volumes = append(pod.Volumes, corev1.Volume{VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}}})
	}
}

func backupOf(claim string) string { return "backup:s3/" + claim + "/1" }

// step is one pass of the reconciler, and then some seconds of the cluster.
func (w *world) step() {
	w.sources = map[string]source{}
	for _, c := range w.claims {
		from := source{member: v1alpha1.DrillMember{Backup: backupOf(c.name), Snapshot: c.name, Size: backupSize, Block: c.name == "raw", TakenAt: metav1.NewTime(w.now)}}
		if w.trouble[c.name] == noKeyAtAll {
			from.blocker = giveUp(reasonNoPrivateKey, "no key")
		}
		w.sources[c.name] = from
	}
	if w.refusal = w.apply(decide(w.state)); w.refusal != "" {
		w.refusal = w.apply(decide(w.state))
	}
	w.now = w.now.Add(pollInterval)
	w.actStorage()
	w.actPods()
	w.actJob()
}

func (w *world) soon() bool { return w.random.IntN(2) == 0 }

func (w *world) apply(todo plan) (refusal string) {
	if w.policy != nil && !equality.Semantic.DeepEqual(w.policy.Status, todo.status) {
		w.checkResults(todo.status.Proof)
		w.policy.Status = todo.status
		w.writes++
	}
	w.writes += len(todo.events) + len(todo.reclaim) + len(todo.delete) + len(todo.create)
	for _, p := range todo.reclaim {
		p.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
	}
	for _, o := range todo.delete {
		o.SetDeletionTimestamp(&metav1.Time{Time: w.now})
	}
	for _, o := range todo.create {
		if c, ok := o.(*corev1.PersistentVolumeClaim); ok && c.Spec.DataSource != nil && w.trouble[c.Spec.DataSource.Name] == overQuota {
			return "exceeded quota"
		}
		w.create(o)
	}
	return ""
}

func (w *world) create(o client.Object) {
	if key, ok := policyOf(o, w.settings.Namespace); !ok || key != w.key {
		w.Fatalf("%s would never be removed", o.GetName())
	}
	w.uids++
	o.SetUID(types.UID(fmt.Sprint(w.uids)))
	o.SetCreationTimestamp(metav1.NewTime(w.now))
	switch o := o.(type) {
	case *corev1.PersistentVolumeClaim:
		if o.Spec.DataSource == nil {
			w.have.aliasClaims = append(w.have.aliasClaims, o)
			return
		}
		w.have.claims, w.liveOf[volumeName(o)] = append(w.have.claims, o), o.Spec.DataSource.Name
	case *corev1.PersistentVolume:
		w.checkUnused(pv.VolumeOf(o))
		w.have.aliasPVs = append(w.have.aliasPVs, o)
	case *corev1.Pod:
		w.have.pods = append(w.have.pods, o)
	case *batchv1.Job:
		for _, v := range o.Spec.Template.Spec.Volumes {
			c := findNamed(w.have.claims, v.PersistentVolumeClaim.ClaimName)
			if c == nil {
				w.Fatalf("the Job mounts %s", v.PersistentVolumeClaim.ClaimName)
			}
			w.checkUnused(volumeName(c))
		}
		w.have.job = o
	}
}

func (w *world) checkUnused(volume string) {
	aliased := slices.ContainsFunc(w.have.aliasPVs, func(p *corev1.PersistentVolume) bool { return pv.VolumeOf(p) == volume })
	if v := w.have.volumes[volume]; v == nil || v.Copying() || v.Spec.Attachment != nil || aliased {
		w.Fatalf("volume %s gets a user, but is no finished restore or has one: %+v", volume, v)
	}
}

// checkResults compares each new result with what has really happened.
func (w *world) checkResults(next *v1alpha1.ProofStatus) {
	if next == nil {
		return
	}
	for _, e := range next.Claims {
		if old := w.policy.Status.Proof.Of(e.Name); e.LastDrill == nil || old != nil && old.LastDrill != nil && old.LastDrill.StartedAt.Equal(&e.LastDrill.StartedAt) {
			continue
		}
		w.outcomes = append(w.outcomes, strings.TrimSpace(e.Name+" "+e.LastDrill.Outcome+" "+e.LastDrill.Reason))
		switch e.LastDrill.Outcome {
		case v1alpha1.DrillPassed:
			w.checkPass(next.Running)
		case v1alpha1.DrillFailed:
			isBad := func(m v1alpha1.DrillMember) bool {
				return slices.Contains([]string{lostPart, wrongKey, otherData, brokenFS, brokenLog, noMount, jobFails, jobHangs}, w.trouble[m.Claim])
			}
			if !slices.ContainsFunc(next.Running.Members, isBad) && e.LastDrill.Reason != "TimedOut" {
				w.Fatalf("a sound backup has failed: %+v", e.LastDrill)
			}
		}
	}
}

func (w *world) checkPass(run *v1alpha1.DrillRun) {
	for _, m := range run.Members {
		needed := map[string]bool{"compare": true, "check": !m.Block, "job": run.CronJob != ""}
		for step, must := range needed {
			if must && !w.ran[step+" "+m.Restored] {
				w.Fatalf("claim %s (%s) has passed without its %s", m.Claim, w.trouble[m.Claim], step)
			}
		}
	}
}

// dropDeleted removes deleted objects after a while, unless they are in use.
func dropDeleted[T client.Object](w *world, all []T, inUse func(T) bool) []T {
	return slices.DeleteFunc(all, func(o T) bool { return o.GetDeletionTimestamp() != nil && !inUse(o) && w.soon() })
}

func (w *world) actStorage() {
	for _, c := range w.have.claims {
		if w.soon() {
			w.provision(c)
		}
	}
	w.have.claims = dropDeleted(w, w.have.claims, func(*corev1.PersistentVolumeClaim) bool { return w.have.job != nil })
	w.have.aliasClaims = dropDeleted(w, w.have.aliasClaims, func(c *corev1.PersistentVolumeClaim) bool {
		return slices.ContainsFunc(w.have.pods, func(p *corev1.Pod) bool { return claimOf(p) == c.Name })
	})
	w.have.aliasPVs = dropDeleted(w, w.have.aliasPVs, func(p *corev1.PersistentVolume) bool { return findNamed(w.have.aliasClaims, p.Name) != nil })
	for _, name := range slices.Sorted(maps.Keys(w.have.volumes)) {
		claimed := slices.ContainsFunc(w.have.claims, func(c *corev1.PersistentVolumeClaim) bool { return volumeName(c) == name })
		if p := w.have.pvs[name]; !claimed && (p == nil || p.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete) && w.soon() {
			delete(w.have.volumes, name)
			delete(w.have.pvs, name)
		} else if w.soon() && !slices.ContainsFunc(w.have.pods, func(p *corev1.Pod) bool { return w.volumeOf(p) == name && !hasEnded(p) }) {
			w.have.volumes[name].Spec.Attachment = nil
		}
	}
}

// provision has a class that retains volumes.
func (w *world) provision(c *corev1.PersistentVolumeClaim) {
	name := volumeName(c)
	v, trouble := w.have.volumes[name], w.trouble[w.liveOf[name]]
	set := func(typ string, status metav1.ConditionStatus, reason string) {
		meta.SetStatusCondition(&v.Status.Conditions, metav1.Condition{Type: typ, Status: status, Reason: reason, Message: trouble})
	}
	switch unreadable := map[string]string{lostPart: "SourceDamaged", wrongKey: "SourceKeyWrong", storeAway: "SourceUnreachable"}[trouble]; {
	case c.DeletionTimestamp != nil:
	case trouble == freePV && v == nil:
		c.Spec.VolumeName, c.Status.Phase = "precious", corev1.ClaimBound
	case v == nil:
		w.have.volumes[name] = &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.VolumeSpec{Source: &v1alpha1.VolumeSource{Snapshot: backupOf(w.liveOf[name])}}}
	case trouble == noRoom && w.have.pvs[name] == nil:
		set(v1alpha1.ConditionPlaced, metav1.ConditionFalse, "NoRoom")
	case w.have.pvs[name] == nil:
		w.have.pvs[name] = &corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimRetain,
			ClaimRef:               &corev1.ObjectReference{Name: c.Name},
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: v1alpha1.DriverName, VolumeHandle: name}}}}
		c.Spec.VolumeName, c.Status.Phase = name, corev1.ClaimBound
	case unreadable != "":
		set(v1alpha1.ConditionSource, metav1.ConditionFalse, unreadable)
	default:
		v.Status.Source = &v1alpha1.VolumeSourceStatus{Copied: true}
	}
}

func claimOf(p *corev1.Pod) string {
	return p.Spec.Volumes[len(p.Spec.Volumes)-1].PersistentVolumeClaim.ClaimName
}

func (w *world) volumeOf(p *corev1.Pod) string {
	if alias := findNamed(w.have.aliasPVs, claimOf(p)); alias != nil {
		return pv.VolumeOf(alias)
	}
	return ""
}

func (w *world) actPods() {
	w.have.pods = dropDeleted(w, w.have.pods, func(*corev1.Pod) bool { return false })
	for _, p := range w.have.pods {
		volume := w.volumeOf(p)
		switch v, trouble := w.have.volumes[volume], w.trouble[w.liveOf[volume]]; {
		case v == nil || hasEnded(p) || trouble == noNode || !w.soon():
		case p.Status.Phase == corev1.PodRunning:
			w.finishPod(p, volume)
		case trouble == noMount && p.Spec.Containers[0].Args[0] == "--version":
			v.Spec.Attachment = &v1alpha1.VolumeAttachment{}
			p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReadyToStartContainers, Status: corev1.ConditionFalse}}
		default:
			v.Spec.Attachment, p.Status.Phase = &v1alpha1.VolumeAttachment{}, corev1.PodRunning
		}
	}
}

func (w *world) finishPod(p *corev1.Pod, volume string) {
	command, trouble := p.Spec.Containers[0].Args[0], w.trouble[w.liveOf[volume]]
	end, good := new(corev1.ContainerStateTerminated), false
	encode := func(v any) []byte { text, _ := json.Marshal(v); return text }
	switch needsReplay := slices.Contains([]string{dirtyLog, brokenLog, noMount}, trouble) && !w.ran["--version "+volume]; {
	case command == proof.CommandCompare && trouble == otherData:
		end.Message = string(mover.Report{Result: encode(proof.Comparison{Compared: backupSize, Differs: 4096})}.Encode())
	case command == proof.CommandCompare:
		end.Message, good = string(mover.Report{Result: encode(proof.Comparison{Compared: backupSize})}.Encode()), true
	case command == "--version":
		good = true
	case trouble == checkOOM:
		end.ExitCode, end.Reason = 137, "OOMKilled"
	case needsReplay:
		end.Message = string(encode(proof.Check{State: proof.FileSystemNeedsReplay}))
	case trouble == brokenFS || trouble == brokenLog:
		end.Message = string(encode(proof.Check{State: proof.FileSystemDamaged}))
	default:
		end.Message, good = string(encode(proof.Check{State: proof.FileSystemClean})), true
	}
	w.ran[command+" "+volume] = good
	p.Status = corev1.PodStatus{Phase: corev1.PodSucceeded, ContainerStatuses: []corev1.ContainerStatus{{State: corev1.ContainerState{Terminated: end}}}}
}

func (w *world) actJob() {
	job := w.have.job
	if job == nil || !w.soon() {
		return
	}
	if job.DeletionTimestamp != nil {
		w.have.job, w.have.jobPods = nil, nil
		return
	}
	w.have.jobPods = []corev1.Pod{{Status: corev1.PodStatus{Phase: corev1.PodRunning}}}
	has := func(trouble string) bool {
		return slices.ContainsFunc(w.have.claims, func(c *corev1.PersistentVolumeClaim) bool { return w.trouble[c.Spec.DataSource.Name] == trouble })
	}
	switch {
	case has(jobHangs) || len(job.Status.Conditions) > 0:
	case has(jobFails):
		job.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobFailed, Status: corev1.ConditionTrue}}
	default:
		job.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue}}
		for _, c := range w.have.claims {
			w.ran["job "+volumeName(c)] = true
		}
	}
}

// settle runs until no drill is due or left. Then a pass must write nothing.
func (w *world) settle() {
	w.Helper()
	for quiet, limit := 0, w.now.Add(12*time.Hour); quiet < 30; quiet++ {
		before := w.writes
		if w.step(); w.writes != before || w.running() != nil || !w.have.empty() {
			quiet = 0
		}
		if w.now.After(limit) {
			w.Fatalf("no end: %+v, %+v", w.running(), w.have)
		}
	}
	if len(w.have.volumes)+len(w.have.pvs) > 0 {
		w.Fatalf("volumes are left: %v", w.have.volumes)
	}
}

func (w *world) reasonOf(condition string) string {
	if c := meta.FindStatusCondition(w.policy.Status.Conditions, condition); c != nil {
		return c.Reason
	}
	return ""
}
