// Package task is what a subcommand of cask-mover works with: its task, the store, its keys, and
// the ways to report.
//
// Concurrency: all methods of Env may be called from any goroutine.
package task

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync/atomic"

	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

// Command is a subcommand. Its result becomes JSON in the report, also after an error. A lasting
// one returns nil when ctx ends.
type Command func(ctx context.Context, env *Env) (result any, err error)

// Input is what the operator has given to a mover.
type Input struct {
	Store   mover.Store
	Task    string // JSON
	Secrets string // in a pod, mover.Root
	Log     *slog.Logger
}

// Env is the environment of one command.
type Env struct {
	Input
	// Mux serves the health port. A command may add paths, such as /metrics.
	Mux *http.ServeMux

	status atomic.Pointer[func() any]
}

// NewEnv returns an Env that has published nothing yet.
func NewEnv(in Input) *Env {
	e := &Env{Input: in, Mux: http.NewServeMux()}
	e.Mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	e.Mux.HandleFunc("GET /readyz", func(http.ResponseWriter, *http.Request) {})
	e.Mux.HandleFunc("GET "+mover.StatusPath, e.serveStatus)
	return e
}

// DecodeTask reads the task into a pointer.
func (e *Env) DecodeTask(into any) error {
	if err := json.Unmarshal([]byte(e.Task), into); err != nil {
		return Fail(mover.ReasonInvalid, fmt.Errorf("read --task: %w", err))
	}
	return nil
}

// Publish sets the function that answers requests for the status. Other goroutines call it.
// Anyone who may read metrics can read its answer, so that must have no secret.
func (e *Env) Publish(status func() any) { e.status.Store(&status) }

func (e *Env) serveStatus(w http.ResponseWriter, _ *http.Request) {
	status := e.status.Load()
	if status == nil {
		http.Error(w, "the mover is starting", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode((*status)()); err != nil {
		e.Log.Debug("cannot send the status", "err", err)
	}
}

// SourceKeys are for a snapshotio.Reader of a volume that the pod has among its sources.
func (e *Env) SourceKeys(volume string) peer.Keys {
	return peer.Keys{Dir: filepath.Join(e.Secrets, mover.SourcesDir, volume)}
}
