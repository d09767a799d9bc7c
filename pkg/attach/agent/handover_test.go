//go:build linux

package agent

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/sys/waittest"
)

// slowKernel connects when it is told to.
type slowKernel struct {
	fakeKernel
	entered, proceed chan struct{}
}

func newSlowKernel() *slowKernel {
	return &slowKernel{fakeKernel{have: map[string]bool{}}, make(chan struct{}), make(chan struct{})}
}

func (k *slowKernel) Connect(ctx context.Context, r Request) (string, error) {
	close(k.entered)
	<-k.proceed
	return k.fakeKernel.Connect(ctx, r)
}

func podOptions(dir string, k Kernel, generation int64) Options {
	return Options{RunDir: dir, Choose: ChooseKernel, Kernel: k, Log: slog.New(slog.DiscardHandler), Identity: Identity{Pod: "p", Generation: generation}}
}

func mustNew(t *testing.T, o Options) *Agent {
	t.Helper()
	a, err := New(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Close() })
	return a
}

// serveAsV020 serves as v0.2.0 does: on the public socket itself, and without an identity.
// It calls seen before each request.
func serveAsV020(t *testing.T, a *Agent, seen func(path string)) {
	t.Helper()
	l, err := listen(filepath.Join(a.opt.RunDir, publicSocket))
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		_ = serveHTTP(t.Context(), l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if seen(r.URL.Path); r.URL.Path == "/v1/identity" {
				http.NotFound(w, r)
			} else {
				a.routes().ServeHTTP(w, r)
			}
		}))
	})
}

func TestDrainWaitsForAnAttachInProgress(t *testing.T) {
	k := newSlowKernel()
	a := mustNew(t, podOptions(t.TempDir(), k, 1))
	var wg sync.WaitGroup
	wg.Go(func() { _, _ = a.Attach(t.Context(), Request{Spec: spec("v")}) })
	<-k.entered
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if a.Drain(ended) == nil {
		t.Error("the pod would end, and take the new attachment with it")
	}
	close(k.proceed)
	wg.Wait()
	if err := a.Drain(ended); err != nil {
		t.Error(err)
	}
}

// An attachment that is half made is adopted when it is complete, and not cleaned up.
func TestTakeoverWaitsForAnAttachInProgress(t *testing.T) {
	dir, k := t.TempDir(), newSlowKernel()
	old := mustNew(t, podOptions(dir, k, 0))
	proceed := sync.OnceFunc(func() { close(k.proceed) })
	defer proceed()
	serveAsV020(t, old, func(path string) {
		if path == "/v1/detach" { // the successor waits
			proceed()
		}
	})
	attached := make(chan error, 1)
	go func() {
		_, err := old.Attach(t.Context(), Request{Spec: spec("v")})
		attached <- err
	}()
	<-k.entered
	if l := mustNew(t, podOptions(dir, k, 2)).List(t.Context()); len(l) != 1 {
		t.Fatalf("adopted %+v", l)
	}
	if err := <-attached; err != nil {
		t.Error(err)
	}
	if _, err := old.Attach(t.Context(), Request{Spec: spec("w")}); !errors.Is(err, ErrBusy) {
		t.Errorf("the replaced agent attaches: %v", err)
	}
}

// v0.2.0 does not know that it was replaced, and can still act on a request that it got before.
func TestLateAttachmentIsAdopted(t *testing.T) {
	dir, k := t.TempDir(), &fakeKernel{have: map[string]bool{}}
	old := mustNew(t, podOptions(dir, k, 0))
	serveAsV020(t, old, func(string) {})
	current := mustNew(t, podOptions(dir, k, 2))
	for _, volume := range []string{"v", "w"} {
		if _, err := old.add(t.Context(), Request{Spec: spec(volume)}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := current.Attach(t.Context(), Request{Spec: spec("v")}); err != nil || k.connects != 2 {
		t.Errorf("%d connections for two volumes: %v", k.connects, err)
	}
	if err := current.Detach(t.Context(), DetachRequest{Volume: "w"}); err != nil || k.have[key(spec("w"))] {
		t.Errorf("still connected after a detach: %v", err)
	}
	if _, err := current.Attach(t.Context(), Request{Spec: spec("w")}); err != nil || old.get("w") != nil {
		t.Errorf("the old agent still takes the volume's directory for its own: %v", err)
	}
}

func TestOnlyANewerPodTakesOver(t *testing.T) {
	dir, k := t.TempDir(), &fakeKernel{}
	serving := mustNew(t, podOptions(dir, k, 2))
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() { _ = serving.Serve(t.Context()) })
	waittest.NoError(t, func() error { _, err := NewClient(filepath.Join(dir, publicSocket)).List(t.Context()); return err })
	stopped := make(chan struct{})
	close(stopped)
	for _, generation := range []int64{0, 1, 2} {
		o := podOptions(dir, k, generation)
		o.StopWaiting = stopped
		if _, err := New(t.Context(), o); err == nil || serving.isReplaced() {
			t.Fatalf("generation %d has taken over from 2", generation)
		}
	}
	if err := serving.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	mustNew(t, podOptions(dir, k, 1)) // as after an uninstall and a new installation
	if !serving.isReplaced() {
		t.Error("an agent that is ending was not replaced")
	}
}

// The operator deletes a replaced pod by a report that may be stale, and nothing kills that pod.
func TestOnlyTheServingAgentEndsItsShares(t *testing.T) {
	dir, k := t.TempDir(), &fakeKernel{}
	old := mustNew(t, podOptions(dir, k, 1))
	share := &attachment{dir: t.TempDir(), rec: record{Path: PathKernelNFS, Pod: old.opt.Identity.Pod}}
	old.attached["share"] = share
	l, err := listen(filepath.Join(share.dir, "sock"))
	if err != nil {
		t.Fatal(err)
	}
	var told atomic.Int64
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		_ = serveHTTP(t.Context(), l, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { told.Add(1) }))
	})
	waittest.For(t, "the share is told to wind down", func() bool { old.windDownShares(t.Context()); return told.Load() > 0 })
	if err := os.Remove(filepath.Join(dir, lockFile)); err != nil { // as a successor does
		t.Fatal(err)
	}
	before := told.Load()
	if old.windDownShares(t.Context()); told.Load() != before {
		t.Error("an agent that was replaced ends a share")
	}
}

// An operation that hangs in the old agent must not leave the node without any agent.
func TestTakeoverFromAnAgentWithAStuckVolume(t *testing.T) {
	defer func(d time.Duration) { handoverTimeout = d }(handoverTimeout)
	handoverTimeout = 200 * time.Millisecond
	dir, k := t.TempDir(), &fakeKernel{have: map[string]bool{}}
	old := mustNew(t, podOptions(dir, k, 0))
	serveAsV020(t, old, func(string) {})
	for _, volume := range []string{"stuck", "v"} {
		if _, err := old.Attach(t.Context(), Request{Spec: spec(volume)}); err != nil {
			t.Fatal(err)
		}
	}
	for _, volume := range []string{"stuck", "unfinished"} {
		unlock, err := old.volumes.Lock(t.Context(), volume)
		if err := errors.Join(err, os.MkdirAll(filepath.Join(dir, volume), 0o700)); err != nil {
			t.Fatal(err)
		}
		defer unlock()
	}
	current := mustNew(t, podOptions(dir, k, 2))
	if l := current.List(t.Context()); len(l) != 2 {
		t.Errorf("adopted %+v", l)
	}
	if _, err := os.Stat(filepath.Join(dir, "unfinished")); err != nil {
		t.Errorf("cleaned up what the old agent still works on: %v", err)
	}
	if _, err := current.Attach(t.Context(), Request{Spec: spec("w")}); err != nil {
		t.Error(err)
	}
}
