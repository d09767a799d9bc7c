//go:build linux

package node

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cask-storage/cask/csi/identity"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

// The kubelet makes a label of the topology, and does not register a driver if it cannot.
func TestTopologyIsALabel(t *testing.T) {
	for name, want := range map[string]string{strings.Repeat("n", 63): strings.Repeat("n", 63), strings.Repeat("n", 64): ""} {
		info, err := New(Options{Node: name}).NodeGetInfo(t.Context(), nil)
		value := info.GetAccessibleTopology().GetSegments()[identity.TopologyKey]
		if err != nil || len(validation.IsValidLabelValue(value)) > 0 || identity.TopologyNode(value) != want {
			t.Errorf("a name of %d characters: %q, %v", len(name), value, err)
		}
	}
}

// oneAttachment notes whether it was detached by force.
type oneAttachment struct {
	Attacher
	info   agent.Info
	forced bool
}

func (a *oneAttachment) List(context.Context) ([]agent.Info, error) { return []agent.Info{a.info}, nil }

func (a *oneAttachment) Detach(_ context.Context, q agent.DetachRequest) error {
	a.forced = q.Force
	return nil
}

func TestGiveUpLost(t *testing.T) {
	for name, c := range map[string]struct {
		owner                     string
		detached, connected, want bool
	}{
		"replaced":    {owner: "other", want: true},
		"detached":    {detached: true, want: true},
		"withdrawn":   {},
		"target away": {owner: "own"},
		"connected":   {owner: "other", connected: true},
	} {
		for _, path := range []string{agent.PathKernel, agent.PathUser} {
			a := &oneAttachment{info: agent.Info{Spec: agent.Spec{HostNQN: "own"}, Path: path, Link: agent.Link{Connected: c.connected}}}
			owner := func(context.Context, string) (string, error) { return c.owner, nil }
			detached := func(context.Context, string, string) (bool, error) { return c.detached, nil }
			New(Options{Attacher: a, Owner: owner, Detached: detached, Log: slog.New(slog.DiscardHandler)}).giveUpLost(t.Context())
			if a.forced != c.want {
				t.Errorf("%s, %s: detached by force: %v", path, name, a.forced)
			}
		}
	}
}

// unkillable is a mounted attachment whose process the agent cannot kill. It ends with the mount.
type unkillable struct {
	Attacher
	Mounts
	unmounted atomic.Bool
}

func (u *unkillable) Get(context.Context, string) (agent.Info, bool, error) {
	return agent.Info{Spec: agent.Spec{HostNQN: "own"}}, !u.unmounted.Load(), nil
}

func (u *unkillable) Detach(context.Context, agent.DetachRequest) error {
	if !u.unmounted.Load() {
		return agent.ErrBusy
	}
	return nil
}

func (u *unkillable) Remove(string) error {
	u.unmounted.Store(true)
	return nil
}

// A fenced node can unmount a volume of an older attach pod whose agent has crashed.
func TestUnstageWhenTheProcessOutlivesAForcedDetach(t *testing.T) {
	u := &unkillable{}
	owner := func(context.Context, string) (string, error) { return "other", nil }
	s := New(Options{Attacher: u, Mounts: u, Owner: owner, Log: slog.New(slog.DiscardHandler)})
	if _, err := s.NodeUnstageVolume(t.Context(), &csi.NodeUnstageVolumeRequest{VolumeId: "v", StagingTargetPath: "/staged"}); err != nil {
		t.Error(err)
	}
}
