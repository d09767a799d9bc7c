package drill

import (
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/proof"
)

// state is everything that a decision depends on.
type state struct {
	now      time.Time // in whole seconds, like the times of a status
	settings resources.Settings
	key      types.NamespacedName
	policy   *v1alpha1.ProtectionPolicy // nil: it is gone
	claims   []claim                    // by name
	have     objects
	stores   map[string]*v1alpha1.BackupStore

	// These are read only when a drill is to start, and the CronJob also when its Job is.
	busy    bool // the cluster restores for enough other drills
	cronJob *batchv1.CronJob
	sources map[string]source // by claim

	refusal string // why the API server has just refused to create an object of the drill
}

// claim is a live claim of Cask that the policy selects.
type claim struct {
	name, volume string
	pvc          *corev1.PersistentVolumeClaim
	lastGood     string // its newest VolumeSnapshot or VolumeGroupSnapshot that is ready
	backups      proof.Summary
}

// source is what a drill of a claim would restore, or why it cannot.
type source struct {
	member  v1alpha1.DrillMember
	blocker *verdict
}

// objects are those of the policy's drills, present and past.
type objects struct {
	claims      []*corev1.PersistentVolumeClaim
	aliasClaims []*corev1.PersistentVolumeClaim
	aliasPVs    []*corev1.PersistentVolume
	pods        []*corev1.Pod
	job         *batchv1.Job
	jobPods     []corev1.Pod
	// What was provisioned for the claims, by name.
	volumes map[string]*v1alpha1.Volume
	pvs     map[string]*corev1.PersistentVolume
}

func (o objects) empty() bool {
	return len(o.claims)+len(o.aliasClaims)+len(o.aliasPVs)+len(o.pods) == 0 && o.job == nil
}

// plan is what one pass does, in this order.
type plan struct {
	status       v1alpha1.ProtectionPolicyStatus
	events       []event
	reclaim      []*corev1.PersistentVolume // get the reclaim policy Delete
	delete       []client.Object
	create       []client.Object
	requeueAfter time.Duration // 0: at the next change
}

type event struct{ typ, reason, message string }

// verdict ends a drill.
type verdict struct{ outcome, reason, message string }

// maxMessage keeps a status small, also with many claims.
const maxMessage = 700

func fail(reason, format string, args ...any) *verdict {
	return &verdict{v1alpha1.DrillFailed, reason, fmt.Sprintf("%.*s", maxMessage, fmt.Sprintf(format, args...))}
}

func giveUp(reason, format string, args ...any) *verdict {
	v := fail(reason, format, args...)
	v.outcome = v1alpha1.DrillNotRun
	return v
}

// running returns the drill that the policy has recorded, or nil.
func (s state) running() *v1alpha1.DrillRun {
	if s.policy == nil || s.policy.Status.Proof == nil {
		return nil
	}
	return s.policy.Status.Proof.Running
}
