package movers

import (
	"encoding/json"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/internal/rules/mover"
)

func TestOutcome(t *testing.T) {
	long := mover.Report{Reason: "Long", Message: strings.Repeat("é\"", 5000)}
	large := mover.Report{Result: json.RawMessage(`"` + strings.Repeat("x", mover.MaxReport) + `"`)}
	for name, c := range map[string]struct {
		end          corev1.ContainerStateTerminated
		reason, text string
	}{
		"success":               {corev1.ContainerStateTerminated{Message: `{"result":1}`}, "", ""},
		"failure":               {corev1.ContainerStateTerminated{ExitCode: 1, Message: `{"reason":"StoreFull","message":"why"}`}, "StoreFull", "why"},
		"a long message":        {corev1.ContainerStateTerminated{ExitCode: 1, Message: string(long.Encode())}, "Long", "..."},
		"a large result":        {corev1.ContainerStateTerminated{ExitCode: 1, Message: string(large.Encode())}, mover.ReasonFailed, "the limit is 4096"},
		"a line of a JSON log":  {corev1.ContainerStateTerminated{ExitCode: 2, Message: `{"msg":"starting"}`}, mover.ReasonFailed, "code 2"},
		"code 0 without report": {corev1.ContainerStateTerminated{}, mover.ReasonFailed, "no report"},
		"out of memory":         {corev1.ContainerStateTerminated{ExitCode: 137, Reason: "OOMKilled"}, mover.ReasonFailed, "resources.mover"},
	} {
		pod := &corev1.Pod{Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{State: corev1.ContainerState{Terminated: &c.end}}}}}
		if r, ended := Outcome(pod); !ended || r.Reason != c.reason || !strings.Contains(r.Message, c.text) || len(c.end.Message) > mover.MaxReport {
			t.Errorf("%s: %+v, %t", name, r, ended)
		}
	}
	if r, ended := Outcome(&corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodFailed, Reason: "Evicted"}}); !ended || r.Reason != mover.ReasonInterrupted {
		t.Errorf("evicted: %+v, %t", r, ended)
	}
	if _, ended := Outcome(&corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodRunning}}); ended {
		t.Error("a pod that runs has ended")
	}
}
