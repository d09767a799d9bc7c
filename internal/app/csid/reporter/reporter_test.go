//go:build linux

package reporter

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

type fakeAgent struct {
	attached []agent.Info
	err      error
}

func (a *fakeAgent) List(context.Context) ([]agent.Info, error) { return a.attached, a.err }

func (a *fakeAgent) Identify(context.Context) (agent.Identity, error) {
	return agent.Identity{Pod: "new"}, nil
}

func TestReport(t *testing.T) {
	api, node, now := fake.NewClientBuilder().Build(), &fakeAgent{}, time.Now()
	r := &Reporter{Client: api, Agent: node, Measure: measureNothing, Namespace: "storage", Node: "n1", Log: slog.New(slog.DiscardHandler)}
	var event corev1.Event
	// pass lets time go by, and reports whether the Event was written.
	pass := func(d time.Duration) bool {
		t.Helper()
		now = now.Add(d)
		if err := r.update(t.Context(), now); !errors.Is(err, node.err) {
			t.Fatal(err)
		}
		if err := api.Get(t.Context(), client.ObjectKey{Namespace: "storage", Name: attachments.EventName("n1")}, &event); err != nil {
			t.Fatal(err)
		}
		return event.LastTimestamp.Unix() == now.Unix()
	}
	if !pass(0) || pass(pollInterval) || pass(renewInterval) {
		t.Error("want one write at the start, and none without a change")
	}
	node.attached = []agent.Info{{Spec: agent.Spec{Volume: "v", HostNQN: "h"}, Path: agent.PathUser, Why: "keys", Pod: "old"}}
	pass(pollInterval)
	report, _ := attachments.Decode(&event)
	if a, _ := report.Find("v", "h"); a.Path != agent.PathUser || a.Why != "keys" || a.Pod != "old" || report.Agent != "new" {
		t.Errorf("after an attachment: %+v", report)
	}
	if !pass(renewInterval) {
		t.Error("the Event is not renewed")
	}
	if err := api.Delete(t.Context(), &event); err != nil {
		t.Fatal(err)
	}
	if !pass(renewInterval) {
		t.Error("an expired Event is not created again")
	}
	node.attached, node.err = nil, agent.ErrNoAgent
	if pass(renewInterval) {
		t.Error("an agent that does not answer is reported as one without attachments")
	}
}
