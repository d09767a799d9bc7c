package frontend

import (
	"context"
	"net"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/nvme"
	nvmetarget "github.com/cask-storage/cask/pkg/nvme/target"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/volume"
)

// nvmeServer has the volume as namespace volume.NSID of a subsystem.
type nvmeServer struct {
	*nvmetarget.Target
	Config
}

func newNVMe(c Config) (*Frontend, error) {
	s := newSessions(c, volume.SubsystemNQN(c.Volume), nvmetarget.ErrReplaced)
	cfg := nvmetarget.Config{Log: c.Log, Locate: s.locate}
	if c.Credentials != "" {
		cfg.Authenticate = c.Credentials.DHCHAP
		cfg.Tunnel = nvmetarget.Tunnel{FirstByte: peer.TunnelByte, Accept: c.acceptTLS}
	}
	if c.Access != nil {
		cfg.Admit = c.admitter(nvmetarget.ErrNotAdmitted)
	}
	t, err := nvmetarget.New(cfg)
	if err != nil {
		return nil, err
	}
	return &Frontend{nvmeServer{t, c}, s}, nil
}

// acceptTLS does so whatever spec.encryption says now: an attachment keeps what it began with.
func (c Config) acceptTLS(ctx context.Context, nc net.Conn) (net.Conn, error) {
	keys, err := c.Credentials.DHCHAP(ctx, "")
	if err != nil {
		return nil, err
	}
	return peer.Tunnel{Name: volume.SubsystemNQN(c.Volume), HostSecret: keys.Host, ControllerSecret: keys.Controller}.Accept(ctx, nc)
}

func (s nvmeServer) add(ctx context.Context, name string, d block.Device) error {
	state, err := s.Reservations.Load(ctx)
	if err != nil {
		return err
	}
	return s.AddSubsystem(nvmetarget.Subsystem{
		NQN: name, Serial: nvmetarget.SerialOf(volume.SubsystemNQN(s.Volume)), // after a loss too: it is the same disk
		Namespaces: []nvmetarget.Namespace{{ID: volume.NSID, Device: d, UUID: nvme.UUID(s.identity()),
			Reservations: nvmetarget.Reservations{State: state, Keep: s.Reservations.Keep}}},
	})
}

func (s nvmeServer) remove(ctx context.Context, name string) error {
	return s.RemoveSubsystem(ctx, name)
}

func (s nvmeServer) resized(name string) { s.NamespaceChanged(name, volume.NSID) }
