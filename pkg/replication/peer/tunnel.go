package peer

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"syscall"
)

// Derived returns keys like those of Given, from a secret that has another use.
func Derived(secret, purpose string) Keys {
	h := hmac.New(sha256.New, []byte(secret))
	h.Write([]byte(purpose))
	keys, _ := Given(fmt.Appendf(nil, "%x", h.Sum(nil))) // that is the form of a key
	return keys
}

// Tunnel carries another protocol in TLS, between a node and the target of a volume. Both ends
// prove the secrets of their DH-HMAC-CHAP. It is never made without TLS.
type Tunnel struct {
	Name                         string // NQN of the volume, without the suffix that a loss adds
	HostSecret, ControllerSecret string
}

// TunnelByte is the first byte that Dial sends.
const TunnelByte = 'C'

func (t Tunnel) deriveKeys() (Keys, Identity, error) {
	if t.HostSecret == "" {
		return Keys{}, Identity{}, fmt.Errorf("%s has no keys for TLS", t.Name)
	}
	return Derived(t.HostSecret+"\n"+t.ControllerSecret, "tunnel to the target"), Identity{Volume: t.Name, Replica: "target"}, nil
}

// Dial connects to the target; ctx bounds that.
func (t Tunnel) Dial(ctx context.Context, addr string) (net.Conn, error) {
	keys, to, err := t.deriveKeys()
	if err != nil {
		return nil, err
	}
	return asStream(keys.Dial(ctx, addr, to))
}

// Accept answers a Dial. It takes at most some seconds.
func (t Tunnel) Accept(ctx context.Context, nc net.Conn) (net.Conn, error) {
	keys, here, err := t.deriveKeys()
	if err != nil {
		return nil, err
	}
	return asStream(keys.Accept(ctx, nc, here))
}

func asStream(c *Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	tc, ok := c.Conn.(*tls.Conn)
	if !ok {
		return nil, errors.Join(fmt.Errorf("%w: the other end does not use TLS", ErrProof), c.Close())
	}
	return stream{tc, c}, nil
}

// stream is the connection of a Tunnel.
type stream struct {
	net.Conn
	buffered *Conn
}

// WriteBuffers puts small buffers into one record; see pdu.WriteBuffers.
func (s stream) WriteBuffers(bufs net.Buffers) error {
	if _, err := bufs.WriteTo(s.buffered.w); err != nil {
		return err
	}
	return s.buffered.flush()
}

func (s stream) socket() net.Conn { return s.Conn.(*tls.Conn).NetConn() }

// Close sends no alert, which could block: a fence must not wait for the other end.
func (s stream) Close() error { return s.socket().Close() }

// SyscallConn is for the options of the socket.
func (s stream) SyscallConn() (syscall.RawConn, error) {
	if c, ok := s.socket().(syscall.Conn); ok {
		return c.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}
