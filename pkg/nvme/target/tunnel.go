package target

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"time"
)

// Tunnel is another protocol on the target's port, in which a host sends NVMe/TCP.
type Tunnel struct {
	FirstByte byte // of its connections; not the type of a PDU
	// Accept returns the connection inside nc, which still has its first byte. Closing either ends both.
	Accept func(ctx context.Context, nc net.Conn) (net.Conn, error)
}

// rewound is a connection whose first bytes were read already.
type rewound struct {
	net.Conn
	all io.Reader
}

func (r rewound) Read(p []byte) (int, error) { return r.all.Read(p) }

// enterTunnel returns what the host's PDUs are read from. It may replace c.nc.
func (c *conn) enterTunnel(deadline time.Time) (io.Reader, error) {
	tunnel := c.t.cfg.Tunnel
	if tunnel.Accept == nil {
		return c.nc, nil
	}
	first := make([]byte, 1)
	if _, err := io.ReadFull(c.nc, first); err != nil {
		return nil, fmt.Errorf("waiting for ICReq: %w", err)
	}
	all := io.MultiReader(bytes.NewReader(first), c.nc)
	if first[0] != tunnel.FirstByte {
		return all, nil
	}
	inner, err := tunnel.Accept(c.ctx, rewound{c.nc, all})
	if err != nil {
		c.t.log.Warn("nvme target: a host has failed to open a tunnel", "from", c.remote(), "err", err)
		return nil, err
	}
	c.nc = inner
	return inner, inner.SetDeadline(deadline)
}
