package attachpods

import (
	"fmt"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/internal/rules/attachments"
)

func specOf(env string) corev1.PodSpec {
	return corev1.PodSpec{NodeName: "n1", Containers: []corev1.Container{{Env: []corev1.EnvVar{{Name: env}}}}}
}

// upgraded is a node with a retired pod of v0.2.0 that serves nothing, and its successor.
func upgraded() state {
	ds := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{UID: "ds", Annotations: map[string]string{appsv1.DeprecatedTemplateGeneration: "2"}}}
	ds.Spec.Template.Spec = specOf(attachments.EnvGeneration)
	return state{daemonSet: ds, reports: map[string]attachments.Report{"n1": {Node: "n1", Agent: "new"}}, pods: []corev1.Pod{
		{ObjectMeta: metav1.ObjectMeta{Name: "old", Labels: map[string]string{attachments.LabelRetired: "x"}}, Spec: specOf("NONE")},
		{ObjectMeta: metav1.ObjectMeta{Name: "new", Labels: map[string]string{labelGeneration: "2"},
			OwnerReferences: []metav1.OwnerReference{{UID: "ds", Controller: new(true)}}}, Spec: specOf(attachments.EnvGeneration)},
	}}
}

func (s *state) report(agent string, all ...attachments.Attachment) {
	s.reports["n1"] = attachments.Report{Node: "n1", Agent: agent, Attachments: all}
}

func (s *state) changeTemplate(env string) {
	s.pods = s.pods[1:]
	s.daemonSet.Annotations[appsv1.DeprecatedTemplateGeneration], s.daemonSet.Spec.Template.Spec = "3", specOf(env)
}

func (p plan) String() (text string) {
	for verb, pods := range map[string][]*corev1.Pod{"retire": p.retire, "update": p.update, "remove": p.remove} {
		for _, pod := range pods {
			text += fmt.Sprint(verb, " ", pod.Name, attachments.VolumesKeeping(pod))
		}
	}
	return text
}

func TestDecide(t *testing.T) {
	in := func(pod string) attachments.Attachment {
		return attachments.Attachment{Volume: "v", Path: "user-space", Pod: pod}
	}
	for name, c := range map[string]struct {
		change func(*state)
		want   string
	}{
		"no volumes":                   {func(*state) {}, "remove old[]"},
		"a volume in the old pod":      {func(s *state) { s.report("new", in("")) }, "update old[v]"},
		"a volume in the new pod":      {func(s *state) { s.report("new", in("new")) }, "remove old[]"},
		"a volume in the kernel":       {func(s *state) { s.report("new", attachments.Attachment{Volume: "v", Path: "kernel-nvme-tcp"}) }, "remove old[]"},
		"no report":                    {func(s *state) { s.reports = nil }, ""},
		"the old agent still serves":   {func(s *state) { s.report("") }, ""},
		"a report of an earlier agent": {func(s *state) { s.report("other") }, ""},
		"no successor yet":             {func(s *state) { s.pods = s.pods[:1]; s.report("") }, ""},
		"deleted already":              {func(s *state) { s.pods[0].DeletionTimestamp = new(metav1.Now()) }, ""},
		"an old pod with a name": {func(s *state) {
			s.pods[0].Spec = specOf(attachments.EnvGeneration)
			s.report("new", in("old"), in(""))
		}, "update old[v]"},
		"a new template":        {func(s *state) { s.changeTemplate(attachments.EnvGeneration) }, "retire new[]"},
		"a step back to v0.2.0": {func(s *state) { s.changeTemplate("NONE") }, ""},
		"outdated and never scheduled": {func(s *state) {
			s.changeTemplate(attachments.EnvGeneration)
			s.pods[0].Spec.NodeName = ""
		}, "remove new[]"},
		"the pod is newer than the cached DaemonSet": {func(s *state) { s.pods = s.pods[1:]; s.pods[0].Labels[labelGeneration] = "3" }, ""},
	} {
		s := upgraded()
		c.change(&s)
		if got := decide(s).String(); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
