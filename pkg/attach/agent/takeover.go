//go:build linux

package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
)

// takeOver looks at every record in the run directory: adopts, or cleans up.
func (a *Agent) takeOver() error {
	ctx, cancel := context.WithTimeout(a.ctx, handoverTimeout)
	defer cancel()
	var err error
	if a.earlier, err = findPredecessors(ctx, a.opt.RunDir); err != nil {
		return err
	}
	entries, err := os.ReadDir(a.opt.RunDir)
	if err != nil {
		return fmt.Errorf("read the run directory: %w", err)
	}
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		dir := filepath.Join(a.opt.RunDir, e.Name())
		rec, _ := readRecord(dir) // an attachment that has just begun has none yet
		if err := a.earlier.await(ctx, cmp.Or(rec.Spec.Volume, e.Name())); err != nil {
			a.opt.Log.Warn("an older agent does not answer for this volume; going on without it", "dir", dir, "err", err)
			a.adoptIfComplete(dir)
		} else if err := a.takeOverOne(dir); err != nil {
			a.opt.Log.Error("left behind as it is", "dir", dir, "err", err)
		}
	}
	return nil
}

// adoptIfComplete cleans nothing up, because an earlier agent may still work in the directory.
// What it leaves is for adoptLate.
func (a *Agent) adoptIfComplete(dir string) {
	if rec, err := readRecord(dir); err == nil && rec.BootID == a.boot && rec.Device != "" {
		a.adopt(dir, rec)
	}
}

// adopt reports whether the attachment still serves, and is now known to this agent.
func (a *Agent) adopt(dir string, rec record) bool {
	t := &attachment{rec: rec, dir: dir, gone: make(chan struct{})}
	if !a.alive(t) {
		return false
	}
	if k, ok := a.opt.Kernel.(KernelAdopter); ok && rec.Path == PathKernel {
		if err := k.Adopt(rec.Spec); err != nil {
			a.opt.Log.Error("the connection keeps its settings until the volume is detached", "volume", rec.Spec.Volume, "err", err)
		}
	}
	a.opt.Log.Info("adopted", "volume", rec.Spec.Volume, "device", rec.Device, "path", rec.Path, "pid", rec.PID)
	a.remember(t)
	return true
}

// adoptLate adopts what an earlier agent has attached for a request that reached it just before
// the takeover. The caller has the volume's lock.
func (a *Agent) adoptLate(ctx context.Context, volume string) error {
	if len(a.earlier) == 0 || a.get(volume) != nil || a.isReplaced() {
		return nil
	}
	if err := a.earlier.await(ctx, volume); err != nil {
		return err
	}
	return a.takeOverOne(filepath.Join(a.opt.RunDir, dirName(volume)))
}

func (a *Agent) takeOverOne(dir string) error {
	rec, err := readRecord(dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return os.RemoveAll(dir) // died before it recorded anything
	case err != nil:
		return err
	case rec.BootID != a.boot:
		a.opt.Log.Info("forgetting an attachment of an earlier boot", "volume", rec.Spec.Volume)
		return os.RemoveAll(dir)
	}
	if a.adopt(dir, rec) {
		return nil
	}
	a.opt.Log.Warn("cleaning up behind an attachment that is not served any more", "volume", rec.Spec.Volume, "device", rec.Device, "pid", rec.PID)
	if err := rec.kill(); err != nil {
		return err
	}
	return a.clean(dir, rec)
}

// alive asks whether t still serves. A process that is slow to answer does.
func (a *Agent) alive(t *attachment) bool {
	if t.rec.Path == PathKernel {
		_, _, found := a.opt.Kernel.Lookup(t.rec.Spec)
		return found
	}
	if t.rec.Device == "" {
		return false // it never got so far, and who waited for it is gone
	}
	ctx, cancel := context.WithTimeout(a.ctx, stateTimeout)
	defer cancel()
	return !hasEnded(t.child().call(ctx, "/v1/state", nil, nil))
}

func parseStarted(raw []byte) error {
	var s started
	if err := json.Unmarshal(raw, &s); err != nil {
		return fmt.Errorf("%w: the child ended before it served: see its log", ErrInternal)
	}
	if s.Status != http.StatusOK {
		return remoteError{class: errorOf(s.Status), text: s.Error}
	}
	return nil
}
