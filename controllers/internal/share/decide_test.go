package share

import (
	"fmt"
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/members"
)

var settings = resources.DefaultSettings()

// serving is a share with one client, for which there is nothing to do.
func serving() state {
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v", UID: "uid", Labels: map[string]string{}, Annotations: map[string]string{}}}
	v.Spec = v1alpha1.VolumeSpec{Share: true, Attachment: &v1alpha1.VolumeAttachment{Node: "n", ID: "a"},
		Clients: v1alpha1.Hosts{{VolumeAttachment: v1alpha1.VolumeAttachment{Node: "n", ID: "c"}}}}
	v.Status = v1alpha1.VolumeStatus{State: v1alpha1.VolumeHealthy, Conditions: []metav1.Condition{members.AllInSync()}, Replicas: []v1alpha1.VolumeReplica{{ID: "r0", Node: "n"}},
		Share: &v1alpha1.VolumeShare{Address: "10.0.0.1:4503", Pod: "pod", Node: "n", Clients: []string{"c"}}}
	s := state{now: time.Now(), volume: v, bound: true, service: settings.ShareService(v), pv: settings.SharePV(v), claim: settings.ShareClaim(v), deployment: settings.Share(v, nil)}
	s.service.Spec.ClusterIP, s.claim.UID, s.pv.Spec.ClaimRef.UID = "10.0.0.1", "claim", "claim"
	s.pods = []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Name: "pod"},
		Status: corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}}}
	return s
}

func open(s *state) {
	s.volume.Spec.Clients, s.volume.Spec.NFSAllow = nil, []string{"192.0.2.0/24"}
	s.export, s.deployment = settings.ExportService(s.volume), settings.Share(s.volume, nil)
}

func exited(code int32) func(*state) {
	return func(s *state) {
		s.pods[0].Status = corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{Name: "nfs",
			State:                corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}},
			LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code}}}}}
	}
}

func withheld(phase string) func(*state) {
	return func(s *state) { s.volume.Labels[v1alpha1.LabelStandby] = phase }
}

func describe(p plan) (steps []string) {
	for verb, objects := range map[string][]client.Object{"create": p.create, "update": p.update, "delete": p.remove} {
		for _, o := range objects {
			steps = append(steps, fmt.Sprintf("%s %T", verb, o))
		}
	}
	slices.Sort(steps)
	return steps
}

func TestDecide(t *testing.T) {
	type edits = []func(*state)
	const start, stop, restart = "[create *v1.Deployment]", "[delete *v1.Deployment]", "[update *v1.Deployment]"
	stopped := func(s *state) { s.deployment, s.pods, s.volume.Spec.Attachment = nil, nil, nil }
	unlisted := func(s *state) { s.volume.Status.Share.Clients = nil }
	unused := func(s *state) { s.volume.Spec.Clients = nil }
	outdated := func(s *state) { s.deployment.Annotations[resources.AnnotationHash] = "old" }
	noTurn := func(s *state) { s.restarting = settings.UpdatesAtOnce }
	for name, c := range map[string]struct {
		edits         edits
		steps, reason string
	}{
		"serving":           {nil, "[]", "Serving"},
		"no clients":        {edits{unused}, stop, ""},
		"open":              {edits{open}, "[]", "Serving"},
		"open, no claim":    {edits{open, func(s *state) { s.bound = false }}, stop, ""},
		"open, demoted":     {edits{open, withheld(v1alpha1.PhaseDemoting)}, stop, ""},
		"clients, demoted":  {edits{withheld(v1alpha1.PhaseDemoting)}, "[]", "Serving"},
		"superseded":        {edits{withheld(v1alpha1.PhaseSuperseded)}, stop, ""},
		"rolling back":      {edits{open, func(s *state) { s.volume.Status.Rollback = &v1alpha1.VolumeRollback{} }}, stop, ""},
		"in the bin":        {edits{open, func(s *state) { s.volume.Spec.Attachment, s.volume.Annotations[v1alpha1.AnnotationDeleted] = nil, "x" }}, stop, ""},
		"not placed":        {edits{func(s *state) { *s = state{volume: s.volume}; s.volume.Status.Replicas = nil }}, "[]", reasonStarting},
		"disk failed":       {edits{exited(v1alpha1.ExitDiskFailed)}, "[delete *v1.Pod]", "DiskFailed"},
		"failed at once":    {edits{exited(v1alpha1.ExitDiskFailed), func(s *state) { s.pods[0].CreationTimestamp.Time = s.now }}, "[]", "DiskFailed"},
		"crashed":           {edits{exited(1)}, "[]", "CrashLoopBackOff"},
		"Service deleted":   {edits{func(s *state) { s.service = nil }}, "[create *v1.Service]", "ServiceMissing"},
		"other address":     {edits{func(s *state) { s.clientAddress = "10.0.0.2:4503" }}, "[delete *v1.Service]", "ServiceUnusable"},
		"unused address":    {edits{open, func(s *state) { s.service.Spec.ClusterIP = "10.0.0.2" }}, "[]", "Serving"},
		"claim deleted":     {edits{func(s *state) { s.claim, s.pv.Status.Phase = nil, corev1.VolumeReleased }}, "[delete *v1.PersistentVolume]", "Serving"},
		"PV being deleted":  {edits{func(s *state) { s.pv.DeletionTimestamp = new(metav1.Now()) }}, "[delete *v1.PersistentVolumeClaim]", "Serving"},
		"someone else's PV": {edits{func(s *state) { s.pv.Labels, s.claim.UID = nil, "other" }}, "[]", "NameTaken"},
		"update":            {edits{outdated}, restart, "Serving"},
		"update waits":      {edits{outdated, noTurn}, "[]", "Serving"},
		"update repairs":    {edits{outdated, noTurn, exited(1)}, restart, "CrashLoopBackOff"},
		"access changed":    {edits{open, noTurn, func(s *state) { s.volume.Spec.NFSAllow = []string{"192.0.2.1/32"} }}, restart, "Serving"},
		"stale disk":        {edits{stopped, func(s *state) { s.diskRecord = "csi-1" }}, "[]", reasonStarting},
		"detached disk":     {edits{stopped}, start, reasonStarting},
		"attached disk":     {edits{func(s *state) { s.deployment, s.pods, s.diskRecord = nil, nil, "csi-1" }}, start, reasonStarting},
		"new client":        {edits{unlisted}, "[]", "Serving"},
		"client waits":      {edits{unlisted, func(s *state) { s.waitingSince = s.now.Add(-time.Minute) }}, "[]", "ClientsWaiting"},
		"client has waited": {edits{func(s *state) { s.waitingSince = s.now.Add(-time.Minute) }}, "[]", "Serving"},
		"pod refused": {edits{func(s *state) {
			s.pods, s.deployment.Status.Conditions = nil, []appsv1.DeploymentCondition{{Type: appsv1.DeploymentReplicaFailure, Status: corev1.ConditionTrue, Message: "quota"}}
		}}, "[]", "PodRefused"},
	} {
		s := serving()
		for _, edit := range c.edits {
			edit(&s)
		}
		p, reason := decide(s, settings), ""
		if found := meta.FindStatusCondition(p.status.Conditions, v1alpha1.ConditionShared); found != nil {
			reason = found.Reason
		}
		if steps := fmt.Sprint(describe(p)); steps != c.steps || reason != c.reason {
			t.Errorf("%s: %s and %q, want %s and %q", name, steps, reason, c.steps, c.reason)
		}
		if degraded := reason != "" && reason != "Serving"; degraded != (p.status.State == v1alpha1.VolumeDegraded) {
			t.Errorf("%s: state %s", name, p.status.State)
		}
	}
}

// A pod that was deleted by force may still serve its clients until the target has fenced it.
func TestClientsAreKeptUntilTheServerIsFenced(t *testing.T) {
	s := serving()
	s.volume.Status.Target.Attachment = "a"
	for i, step := range []func(){func() { s.pods = nil }, func() { s.volume.Spec.Attachment = nil }, func() { s.volume.Status.Target.Attachment = "" }} {
		step()
		if share := decide(s, settings).status.Share; (share.Clients == nil) != (i == 2) || share.Address == "" {
			t.Errorf("after step %d: %+v", i, share)
		}
	}
}

func TestTemporaryClaimsOpenNoShare(t *testing.T) {
	v := serving().volume
	standby := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{v1alpha1.AnnotationStandbyOf: "r"}}}
	drill := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{v1alpha1.LabelDrill: "claim"}}}
	if mayOpen(v, drill) || !mayOpen(v, standby) {
		t.Error("want a closed drill, and an open standby after its promotion")
	}
	v.Annotations[v1alpha1.AnnotationUnused] = v1alpha1.UnusedYet
	if mayOpen(v, standby) || !mayOpen(v, &corev1.PersistentVolumeClaim{}) {
		t.Error("want only the standby closed while the volume is new")
	}
}
