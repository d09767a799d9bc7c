//go:build linux

package node

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"

	"github.com/cask-storage/cask/csi/internal/mount"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

// anyDevice gives each path the device number 0:0.
type anyDevice struct{ Mounts }

func (anyDevice) DeviceOf(string) (mount.Device, error) { return mount.Device{}, nil }

// TestWhatIsMeasured: the device does not exist, so an attempt to measure it ends with ErrNotExist.
func TestWhatIsMeasured(t *testing.T) {
	published, connected := []string{"/staging", "/pod"}, agent.Link{Connected: true}
	for name, c := range map[string]struct {
		writable []string
		link     agent.Link
		busy     bool
		want     error
	}{
		"in use":                     {published, connected, false, os.ErrNotExist},
		"raw block or read-only":     {nil, connected, false, nil},
		"staged, or the pod's is ro": {published[:1], connected, false, nil},
		"lost":                       {published, agent.Link{Lost: true}, false, nil},
		"target unavailable":         {published, agent.Link{}, false, ErrNotMeasured},
		"frozen, synced or trimmed":  {published, connected, true, os.ErrNotExist},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := New(Options{Mounts: anyDevice{}})
			if c.busy {
				unlock, _ := s.busy.Lock(t.Context(), "v") // it is free
				defer unlock()
			}
			ctx, cancel := context.WithTimeoutCause(t.Context(), measureWait, ErrNotMeasured)
			defer cancel()
			info := agent.Info{Spec: agent.Spec{Volume: "v"}, Device: t.TempDir() + "/device", Link: c.link}
			if m := s.measureOne(ctx, info, map[mount.Device][]string{{}: c.writable}); !errors.Is(m.Err, c.want) {
				t.Errorf("%s: %v, want %v", name, m.Err, c.want)
			}
		})
	}
}

// slowUnmount has an unmount that lasts until done is closed.
type slowUnmount struct {
	anyDevice
	Attacher
	done chan struct{}
}

func (m slowUnmount) Remove(string) error {
	<-m.done
	return nil
}

func (slowUnmount) Get(context.Context, string) (agent.Info, bool, error) {
	return agent.Info{}, false, nil
}

// TestNoMeasurementDuringUnmount: it would keep the mount busy.
func TestNoMeasurementDuringUnmount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := slowUnmount{done: make(chan struct{})}
		s := New(Options{Mounts: host, Attacher: host})
		unmounted := make(chan error)
		go func() { unmounted <- s.unmount(t.Context(), unmounting{volume: "v"}) }() // ends with done
		synctest.Wait()
		ctx, cancel := context.WithTimeoutCause(t.Context(), measureWait, ErrNotMeasured)
		defer cancel()
		info := agent.Info{Spec: agent.Spec{Volume: "v"}, Device: t.TempDir() + "/device", Link: agent.Link{Connected: true}}
		if m := s.measureOne(ctx, info, map[mount.Device][]string{{}: {"/staging", "/pod"}}); !errors.Is(m.Err, ErrNotMeasured) {
			t.Errorf("%v, want %v", m.Err, ErrNotMeasured)
		}
		close(host.done)
		if err := <-unmounted; err != nil {
			t.Error(err)
		}
	})
}
