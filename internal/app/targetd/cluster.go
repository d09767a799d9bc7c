package targetd

import (
	"context"
	"time"

	"github.com/cask-storage/cask/internal/app/targetd/frontend"
	"github.com/cask-storage/cask/pkg/target"
)

const settleRetry = time.Second

func (c Config) follow(ctx context.Context) {
	if err := c.Cluster.Run(ctx); err != nil && ctx.Err() == nil {
		c.Log.Error("changes of the Volume are not seen any more", "err", err)
	}
}

// watchAccess cuts off hosts that may no longer use the volume, and confirms that.
func (p process) watchAccess(ctx context.Context, f *frontend.Frontend) {
	for ctx.Err() == nil {
		changed := p.Cluster.Changed()
		if err := p.Cluster.Settle(ctx, f.Recheck); err != nil && ctx.Err() == nil {
			p.Log.Warn("cannot confirm which host is admitted; trying again", "err", err)
			select {
			case <-ctx.Done():
			case <-time.After(settleRetry):
			}
			continue
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// watchSettings has the target follow the volume's settings.
func (p process) watchSettings(ctx context.Context) {
	for ctx.Err() == nil {
		s, changed, err := p.Cluster.Settings()
		if err == nil {
			p.Log.Debug("settings", "level", s.Layout.Level, "minVoters", s.Layout.MinVoters, "size", s.Size, "replicas", s.Addresses)
			p.setLimits(s.Limits)
			p.target.Configure(s)
			if c, is := p.content.(*copied); is {
				c.configure(s.Source)
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// wholeAccess also keeps hosts from half a rollback that the cluster does not know of, because the
// Volume has lost its status.
type wholeAccess struct {
	target.Access
	target *target.Target
}

// Admit asks the cluster first, so that a refusal never waits for replicas.
func (a wholeAccess) Admit(ctx context.Context, host string) error {
	known := a.target.KnownWhole()
	if err := a.Access.Admit(ctx, host); err != nil || known {
		return err
	}
	if err := a.target.CheckWhole(ctx); err != nil {
		return err
	}
	return a.Access.Admit(ctx, host) // the answer may have changed during the wait
}

// buildAccess returns nil without a cluster: all hosts are admitted, and there are no rollbacks.
func (p process) buildAccess() target.Access {
	if p.Cluster == nil {
		return nil
	}
	return wholeAccess{p.Cluster, p.target}
}
