//go:build linux

package attachd

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/attach/agent"
	"github.com/cask-storage/cask/pkg/attach/initiator"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/nvme"
	"github.com/cask-storage/cask/pkg/nvme/dhchap"
	"github.com/cask-storage/cask/pkg/nvme/target"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

const tappedNQN = "nqn.2026-01.storage.cask:volume:v"

// wiretap is a listener that keeps all bytes of its connections.
type wiretap struct {
	net.Listener
	mu    sync.Mutex
	heard []byte
	conns []net.Conn
}

type tapped struct {
	net.Conn
	tap *wiretap
}

func (w *wiretap) Accept() (net.Conn, error) {
	nc, err := w.Listener.Accept()
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.conns = append(w.conns, nc)
	return tapped{nc, w}, nil
}

func (w *wiretap) note(p []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.heard = append(w.heard, p...)
}

func (w *wiretap) hasHeard(p []byte) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return bytes.Contains(w.heard, p)
}

func (w *wiretap) cutConnections() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, nc := range w.conns {
		_ = nc.Close() // it may have ended
	}
}

func (c tapped) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.tap.note(p[:n])
	return n, err
}

func (c tapped) Write(p []byte) (int, error) {
	c.tap.note(p)
	return c.Conn.Write(p)
}

// serveTapped serves a volume, with a tunnel if that has a name.
func serveTapped(t *testing.T, keys dhchap.Secrets, tunnel peer.Tunnel) (*wiretap, agent.Request) {
	cfg := target.Config{Authenticate: func(context.Context, string) (dhchap.Secrets, error) { return keys, nil }}
	if tunnel.Name != "" {
		cfg.Tunnel = target.Tunnel{FirstByte: peer.TunnelByte, Accept: tunnel.Accept}
	}
	tgt, err := target.New(cfg)
	l, listenErr := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(err, listenErr); err != nil {
		t.Fatal(err)
	}
	dev, tap := blocktest.NewMemory(blocktest.Options{}), &wiretap{Listener: l}
	if err := tgt.AddSubsystem(target.Subsystem{NQN: tappedNQN, Namespaces: []target.Namespace{{ID: 1, Device: dev, UUID: nvme.UUID{1}}}}); err != nil {
		t.Fatal(err)
	}
	var served sync.WaitGroup
	served.Go(func() { _ = tgt.Serve(context.Background(), tap) }) // ends with Close
	t.Cleanup(func() {
		_ = tgt.Close()
		served.Wait()
		_ = dev.Close()
	})
	return tap, agent.Request{Spec: agent.Spec{Volume: "v", Address: l.Addr().String(), NQN: tappedNQN, NSID: 1, HostNQN: "nqn.2026-01.storage.cask:host:n:1"}, Secrets: keys}
}

func newTunnel(t *testing.T) (dhchap.Secrets, peer.Tunnel) {
	keys, err := dhchap.NewSecrets()
	if err != nil {
		t.Fatal(err)
	}
	return keys, peer.Tunnel{Name: tappedNQN, HostSecret: keys.Host, ControllerSecret: keys.Controller}
}

// One target serves hosts with and without TLS. Only the latter can be overheard.
func TestTLSHidesData(t *testing.T) {
	keys, tunnel := newTunnel(t)
	for _, encrypted := range []bool{false, true} {
		tap, r := serveTapped(t, keys, tunnel)
		r.TLS = encrypted
		ctx, cancel := context.WithTimeout(t.Context(), waittest.Patience)
		defer cancel()
		opened, err := initiator.OpenerWithTLS(slog.New(slog.DiscardHandler), dialTLS)(ctx, r)
		if err != nil {
			t.Fatal(err)
		}
		for _, size := range []int{4096, 1 << 20} {
			data, back := make([]byte, size), make([]byte, size)
			_, _ = rand.Read(data) // it never fails
			err = blocktest.Write(opened.Device, 0, data)
			tap.cutConnections()
			if err = errors.Join(err, blocktest.Read(opened.Device, 0, back)); err != nil || !bytes.Equal(data, back) {
				t.Errorf("TLS %v: %d bytes do not come back: %v", encrypted, size, err)
			}
			if tap.hasHeard(data[:32]) == encrypted || tap.hasHeard([]byte(r.HostNQN)) == encrypted {
				t.Errorf("TLS %v: the wire has the data: %v", encrypted, tap.hasHeard(data[:32]))
			}
		}
		if err := opened.Device.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestTLSNeverFallsBack(t *testing.T) {
	keys, _ := newTunnel(t)
	_, other := newTunnel(t)
	for name, tunnel := range map[string]peer.Tunnel{"an old target": {}, "other keys": other} {
		tap, r := serveTapped(t, keys, tunnel)
		r.TLS = true
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := initiator.OpenerWithTLS(slog.New(slog.DiscardHandler), dialTLS)(ctx, r); err == nil || tap.hasHeard([]byte("nqn.")) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
