//go:build linux

// Package initiator connects attachments by Cask's own NVMe/TCP host or iSCSI
// initiator. It has no state; what it opens is the caller's.
package initiator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/cask-storage/cask/pkg/attach/agent"
	"github.com/cask-storage/cask/pkg/attach/fabrics"
	"github.com/cask-storage/cask/pkg/block/ride"
	"github.com/cask-storage/cask/pkg/iscsi/initiator"
	"github.com/cask-storage/cask/pkg/nvme"
	"github.com/cask-storage/cask/pkg/nvme/dhchap"
	"github.com/cask-storage/cask/pkg/nvme/host"
)

const ioQueues = 1

// Opener connects to targets, but not with TLS.
func Opener(log *slog.Logger) agent.Opener {
	return OpenerWithTLS(log, func(context.Context, agent.Request) (net.Conn, error) {
		return nil, fmt.Errorf("TLS: %w", errors.ErrUnsupported)
	})
}

// DialTLS connects to the address of a request.
type DialTLS func(context.Context, agent.Request) (net.Conn, error)

// OpenerWithTLS connects to targets, with dial if an attachment asks for TLS.
func OpenerWithTLS(log *slog.Logger, dial DialTLS) agent.Opener {
	return func(ctx context.Context, r agent.Request) (agent.Opened, error) {
		dev, err := open(ctx, r, log, dial)
		if notAdmitted(err) || errors.Is(err, dhchap.ErrFailed) {
			return agent.Opened{}, fmt.Errorf("%w: %w", agent.ErrRefused, err)
		}
		if err != nil {
			return agent.Opened{}, fmt.Errorf("%w: %w", agent.ErrUnreachable, err)
		}
		return agent.Opened{Device: dev, Link: func() agent.Link { return linkOf(dev.State()) }}, nil
	}
}

func open(ctx context.Context, r agent.Request, log *slog.Logger, dial DialTLS) (*ride.Device, error) {
	s := r.Spec
	if s.Frontend == agent.FrontendISCSI {
		return initiator.Attach(ctx, initiator.Config{Addr: s.Address, Target: agent.IQN(s.NQN), Initiator: agent.IQN(s.HostNQN), Log: log})
	}
	cfg := configOf(s)
	cfg.Log, cfg.Secrets = log, r.Secrets
	if s.TLS {
		cfg.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx, r) }
	}
	return host.Attach(ctx, cfg)
}

func notAdmitted(err error) bool { return host.NotAdmitted(err) || initiator.NotAdmitted(err) }

func configOf(s agent.Spec) host.Config {
	return host.Config{
		Addr: s.Address, SubsystemNQN: s.NQN, HostNQN: s.HostNQN, NSID: nvme.NSID(s.NSID), Queues: ioQueues,
		HostID: nvme.UUID(fabrics.HostIDBytes(s.HostNQN)),
	}
}

// Resolve asks the target under which name a volume is to be connected now.
func Resolve(ctx context.Context, s agent.Spec) (nqn string, err error) {
	return host.Resolve(ctx, configOf(s))
}

func linkOf(s ride.State) agent.Link {
	l := agent.Link{Connected: s.Connected, Since: s.Since}
	if !s.Connected && s.LastError != nil {
		l.Message, l.Refused, l.Lost = s.LastError.Error(), notAdmitted(s.LastError), s.Replaced
	}
	return l
}
