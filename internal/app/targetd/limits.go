package targetd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/cask-storage/cask/internal/app/targetd/frontend"
	"github.com/cask-storage/cask/internal/app/targetd/limit"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/target"
)

// limitedSource is the volume behind its limits. Only hosts get it: copies, rollbacks and repairs
// use the content directly.
type limitedSource struct {
	frontend.Source
	limiter *limit.Limiter
}

func (s limitedSource) Device(session history.Epoch) block.Device {
	return s.limiter.Wrap(s.Source.Device(session))
}

func (p process) setLimits(l block.Limits) {
	if p.limiter.Set(l) {
		p.Log.Info("the I/O limits have changed", "limits", l.String())
	}
}

// watchThrottling reports whether the volume is at its limit, until ctx ends.
func (p process) watchThrottling(ctx context.Context) {
	p.limiter.Watch(ctx, func(throttled bool) {
		if err := p.ReportThrottled(ctx, target.Throttling{AtLimit: throttled}); err != nil && ctx.Err() == nil {
			p.Log.Warn("cannot record whether the volume is at its I/O limit", "err", err)
		}
	})
}

// ParseLimits reads the JSON of block.Limits, and checks them.
func ParseLimits(r io.Reader) (block.Limits, error) {
	const longest = 4 << 10
	var l block.Limits
	d := json.NewDecoder(io.LimitReader(r, longest))
	d.DisallowUnknownFields()
	if err := d.Decode(&l); err != nil {
		return l, fmt.Errorf(`give limits as JSON, such as {"maxIops":1000,"maxBps":50000000}: %w`, err)
	}
	return l, l.Check()
}

// handleLimits answers with the limits in effect. A PUT replaces them first. It is for a volume
// that is not in a cluster: anyone who reaches it may ask.
func (p process) handleLimits(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPut {
		l, err := ParseLimits(r.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		p.setLimits(l)
	}
	_ = json.NewEncoder(w).Encode(p.limiter.Limits()) // fails only if the client is gone
}
