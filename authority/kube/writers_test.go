package kube

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

// setWriter replaces the entry of a node. An empty ID removes it.
func (f *fake) setWriter(node, id, fence string) {
	f.edit(func(v *v1alpha1.Volume) {
		v.Spec.Writers = slices.DeleteFunc(v.Spec.Writers, func(h v1alpha1.VolumeHost) bool { return h.Node == node })
		if id != "" {
			v.Spec.Writers = append(v.Spec.Writers, v1alpha1.VolumeHost{VolumeAttachment: v1alpha1.VolumeAttachment{Node: node, ID: id}, Fence: fence})
		}
	})
}

func wantWriters(t *testing.T, f *fake, when string, want ...string) {
	t.Helper()
	if got := f.status().Target.Writers; !slices.Equal(got, want) {
		t.Errorf("%s: writers %q are published, want %q", when, got, want)
	}
}

func TestAdmitWriters(t *testing.T) {
	f := newFake()
	f.edit(func(v *v1alpha1.Volume) {
		v.Spec.Frontend, v.Spec.Initiators = v1alpha1.FrontendISCSI, []string{"iqn.2026-01.x:a"}
	})
	f.setWriter("n1", "a", "")
	f.setWriter("n2", "b", v1alpha1.FenceWithdrawn)
	f.setWriter("n3", "c", v1alpha1.FenceRevoked)
	v := open(f, "pod-1", "n0")
	if err := v.Admit(t.Context(), "iqn.2026-01.storage.cask:host:n1:a"); !errors.Is(err, ErrSuperseded) {
		t.Errorf("without an epoch: %v", err)
	}
	acquire(t, v)
	wantWriters(t, f, "with the epoch", "a")
	for name, want := range map[string]string{
		"storage.cask:host:n1:old": "older one", "storage.cask:host:n2:b": "Withdrawn", "storage.cask:host:n3:c": "Revoked",
		"storage.cask:host:n4:a": "not one of its writers", "x:a": "must wait",
	} {
		if err := v.Admit(t.Context(), "iqn.2026-01."+name); !errors.Is(err, ErrNotAdmitted) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", name, err, want)
		}
	}
	f.setWriter("n1", "", "")
	f.setWriter("n4", "d", "")
	must(t, v.Admit(t.Context(), "iqn.2026-01.storage.cask:host:n4:d"))
	wantWriters(t, f, "before the first writer is cut off", "a", "d")
}

// TestWritersWithoutServer: a published writer may reconnect while the API server is down.
func TestWritersWithoutServer(t *testing.T) {
	f := newFake()
	f.setWriter("n1", "a", "")
	v := open(f, "pod-1", "n0")
	acquire(t, v)
	f.setWriter("n2", "b", "")
	_, err := v.read(t.Context())
	must(t, err)
	f.setDown(true)
	must(t, v.Admit(t.Context(), HostNQNPrefix+"n1:a"))
	if err := v.Admit(t.Context(), HostNQNPrefix+"n2:b"); !errors.Is(err, errDown) {
		t.Errorf("a writer that cannot be published: %v", err)
	}
}

func TestSettleWriters(t *testing.T) {
	f := newFake()
	v := open(f, "pod-1", "n0")
	acquire(t, v)
	settle := func(recheck func() error) error {
		_, err := v.read(t.Context())
		must(t, err)
		return v.Settle(t.Context(), func(context.Context) error { return recheck() })
	}
	nothing := func() error { return nil }
	changed := v.Changed()
	f.setWriter("n1", "a", "")
	f.setWriter("n2", "b", "")
	must(t, settle(nothing))
	wantWriters(t, f, "before a host connects", "a", "b")
	select {
	case <-changed:
	default:
		t.Error("Changed does not report new writers")
	}
	f.setWriter("n1", "a", v1alpha1.FenceWithdrawn)
	if err := settle(func() error { return errDown }); !errors.Is(err, errDown) {
		t.Errorf("Settle: %v", err)
	}
	wantWriters(t, f, "after a failed recheck", "a", "b")
	must(t, settle(func() error {
		f.setWriter("n1", "a", "")
		defer f.setWriter("n1", "a", v1alpha1.FenceWithdrawn)
		return v.Admit(t.Context(), HostNQNPrefix+"n1:a")
	}))
	wantWriters(t, f, "after an admission during the recheck", "a", "b")
	must(t, settle(nothing))
	wantWriters(t, f, "after the next recheck", "b")

	acquire(t, open(f, "pod-2", "n1"))
	f.setWriter("n2", "", "")
	if err := settle(nothing); !errors.Is(err, ErrSuperseded) {
		t.Errorf("a superseded target: %v", err)
	}
	wantWriters(t, f, "after a superseded target's recheck", "b")
}

// writerRun is a target's hosts, and random events around them.
type writerRun struct {
	*rand.Rand
	t         *testing.T
	f         *fake
	v         *Volume
	connected map[v1alpha1.VolumeAttachment]bool
}

func (r *writerRun) check() {
	for host := range r.connected {
		if list := r.f.status().Target.Writers; !slices.Contains(list, host.ID) {
			r.t.Fatalf("%s is connected, but only %q are published", host.ID, list)
		}
	}
}

// disturb changes the spec, connects hosts, and makes calls to the API server fail.
func (r *writerRun) disturb(ctx context.Context) {
	for range r.IntN(4) {
		node := fmt.Sprint("n", r.IntN(2))
		host := v1alpha1.VolumeAttachment{Node: node, ID: fmt.Sprint(node, "-", r.IntN(5)/4)}
		switch r.IntN(10) {
		case 0, 1, 2:
			r.f.setWriter(node, host.ID, "")
		case 3, 4:
			r.f.setWriter(node, []string{host.ID, ""}[r.IntN(2)], v1alpha1.FenceWithdrawn)
		case 5:
			r.f.lost = []string{"call", "answer"}[r.IntN(2)]
		case 6:
			r.f.setDown(r.IntN(4) == 0)
		default:
			if r.v.Admit(ctx, HostNQN(host)) == nil {
				r.connected[host] = true
			}
		}
		r.check()
	}
}

func (r *writerRun) recheck(ctx context.Context, between func(context.Context)) (unknown error) {
	hosts := slices.SortedFunc(maps.Keys(r.connected), func(a, b v1alpha1.VolumeAttachment) int { return strings.Compare(a.ID, b.ID) })
	for _, host := range hosts {
		between(ctx)
		if err := r.v.Admit(ctx, HostNQN(host)); errors.Is(err, ErrNotAdmitted) {
			delete(r.connected, host)
		} else if err != nil {
			unknown = err
		}
	}
	between(ctx)
	return unknown
}

// TestWritersCovered: the status lists each connected writer at all times, and no other ID than
// those of the spec in the end.
func TestWritersCovered(t *testing.T) {
	first := seedtest.Choose(t)
	for seed := first; seed < first+50; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			f := newFake()
			r := &writerRun{rand.New(rand.NewPCG(seed, 0)), t, f, open(f, "pod-1", "n0"), map[v1alpha1.VolumeAttachment]bool{}}
			acquire(t, r.v)
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			f.before = func() { // during an update: a host that would have to wait for it gives up
				if r.IntN(8) == 0 {
					r.disturb(ended)
				}
			}
			for range 60 {
				r.disturb(t.Context())
				_ = r.v.Settle(t.Context(), func(ctx context.Context) error { return r.recheck(ctx, r.disturb) })
				r.check()
			}
			f.before, f.lost, f.down = nil, "", false
			obj, err := r.v.read(t.Context())
			must(t, err)
			must(t, r.v.Settle(t.Context(), func(ctx context.Context) error { return r.recheck(ctx, func(context.Context) {}) }))
			wantWriters(t, f, "in the end", obj.Spec.Writers.Admitted()...)
		})
	}
}
