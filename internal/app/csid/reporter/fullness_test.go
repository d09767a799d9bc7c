//go:build linux

package reporter

import (
	"context"
	"log/slog"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/node"
	"github.com/cask-storage/cask/csi/publishcontext"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

func measureNothing(context.Context, []agent.Info) []node.Measurement { return nil }

func TestFullness(t *testing.T) {
	api, now := fake.NewClientBuilder().Build(), time.Now()
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: v1alpha1.VolumeSpec{Attachment: &v1alpha1.VolumeAttachment{Node: "n1", ID: "a"}}}
	var measured node.Measurement
	r := &Reporter{Client: api, Namespace: "storage", Node: "n1", Log: slog.New(slog.DiscardHandler),
		Agent:   &fakeAgent{attached: []agent.Info{{Spec: agent.Spec{Volume: "v", HostNQN: publishcontext.HostNQN("n1", "a")}}}},
		Measure: func(context.Context, []agent.Info) []node.Measurement { return []node.Measurement{measured} }}
	version := ""
	for _, step := range []struct {
		name          string
		after         time.Duration
		size          int64
		percent, want int
		err           error
		writes        bool
	}{
		{"start", 0, 1, 10, 0, nil, true},
		{"below the lowest threshold", pollInterval, 1, 49, 0, nil, false},
		{"at the lowest threshold", pollInterval, 1, 50, 50, nil, true},
		{"just below it again", pollInterval, 1, 49, 50, nil, false},
		{"a rise", pollInterval, 1, 80, 80, nil, true},
		{"at rest", 2 * fallInterval, 1, 80, 80, nil, false},
		{"a rise by one", pollInterval, 1, 81, 81, nil, true},
		{"a slight fall", pollInterval, 1, 79, 81, nil, false},
		{"a minute later", fallInterval, 1, 79, 79, nil, true},
		{"no answer", 2 * fallInterval, 0, 0, 79, node.ErrNotMeasured, false},
		{"a large fall", pollInterval, 1, 70, 70, nil, true},
		{"grown, and as full as before", pollInterval, 2, 70, 70, nil, true},
		{"no pod uses it", pollInterval, 0, 0, 0, nil, true},
	} {
		now = now.Add(step.after)
		measured = node.Measurement{Fullness: attachments.Fullness{Size: step.size, BytesPercent: step.percent}, Err: step.err}
		if err := r.update(t.Context(), now); err != nil {
			t.Fatal(err)
		}
		var event corev1.Event
		if err := api.Get(t.Context(), client.ObjectKey{Namespace: "storage", Name: attachments.EventName("n1")}, &event); err != nil {
			t.Fatal(err)
		}
		report, _ := attachments.Decode(&event)
		if got, wrote := report.FindFullness(v).Percent(), event.ResourceVersion != version; got != step.want || wrote != step.writes {
			t.Errorf("%s: %d%% are reported, written: %v; want %d%%, %v", step.name, got, wrote, step.want, step.writes)
		}
		version = event.ResourceVersion
	}
}
