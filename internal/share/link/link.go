// Package link connects a node to the gate of a share.
//
// Both ends first prove the share's key (package peer, with TLS if the node asks for it). Then the node
// sends a Hello and the gate answers with a Verdict, each as JSON after its length in two bytes.
// NFS follows, unless the Hello is a probe or the Verdict a refusal.
//
// # Concurrency
//
// Functions and methods may be called from any goroutine.
package link

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/cask-storage/cask/pkg/nvme/dhchap"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

const (
	maxMessage = 2048
	patience   = 3 * time.Second // for a handshake
)

// ErrRefused means that the gate has the key, and does not admit this host.
var ErrRefused = errors.New("the share does not admit this node")

// OwnerPrefix and the ID of a client make the name by which the NFS server knows it.
const OwnerPrefix = "cask-client-"

// Hello names a client.
type Hello struct {
	Node  string `json:"node"`
	ID    string `json:"id"`
	Probe bool   `json:"probe,omitempty"`
}

// Verdict is the gate's answer.
type Verdict struct {
	// Generation rises at each start of the NFS server. It is 0 while none runs.
	Generation uint32 `json:"generation,omitempty"`
	Refusal    string `json:"refusal,omitempty"`
}

// Share is what both ends know.
type Share struct {
	Volume  string
	Secrets dhchap.Secrets
	Encrypt bool
}

func (s Share) keys() (peer.Keys, peer.Identity, error) {
	if err := s.Secrets.Check(); err != nil {
		return peer.Keys{}, peer.Identity{}, fmt.Errorf("the keys of volume %s: %w", s.Volume, err)
	}
	keys := peer.Derived(s.Secrets.Host+"\n"+s.Secrets.Controller, "mount the share")
	keys.Encrypt = s.Encrypt
	return keys, peer.Identity{Volume: s.Volume, Replica: "share"}, nil
}

// Accept authenticates a node. The caller must Answer on the connection that it returns.
func (s Share) Accept(ctx context.Context, nc net.Conn) (net.Conn, Hello, error) {
	var hello Hello
	keys, here, err := s.keys()
	if err != nil {
		return nil, hello, err
	}
	c, err := keys.Accept(ctx, nc, here)
	if err != nil {
		return nil, hello, err
	}
	if err := errors.Join(c.SetDeadline(time.Now().Add(patience)), receive(c.Conn, &hello)); err != nil {
		return nil, hello, err
	}
	if _, encrypted := c.Conn.(*tls.Conn); s.Encrypt && !encrypted {
		const why = "it requires TLS; delete the pods that use the volume on this node"
		return nil, hello, errors.Join(fmt.Errorf("%w: %s", ErrRefused, why), Answer(c.Conn, Verdict{Refusal: why}))
	}
	return c.Conn, hello, nil
}

// Answer ends the gate's part of the handshake.
func Answer(c net.Conn, v Verdict) error { return errors.Join(send(c, v), c.SetDeadline(time.Time{})) }

// dial returns a connection to a server that runs, and its generation.
func (s Share) dial(ctx context.Context, address string, hello Hello) (net.Conn, uint32, error) {
	keys, to, err := s.keys()
	if err != nil {
		return nil, 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	c, err := keys.Dial(ctx, address, to)
	if err != nil {
		return nil, 0, err
	}
	generation, err := greet(c.Conn, hello)
	if err != nil {
		return nil, 0, errors.Join(err, c.Close())
	}
	return c.Conn, generation, nil
}

func greet(c net.Conn, hello Hello) (uint32, error) {
	var v Verdict
	if err := errors.Join(c.SetDeadline(time.Now().Add(patience)), send(c, hello)); err != nil {
		return 0, err
	}
	switch err := receive(c, &v); {
	case err != nil:
		return 0, err
	case v.Refusal != "":
		return 0, fmt.Errorf("%w: %s", ErrRefused, v.Refusal)
	case v.Generation == 0:
		return 0, errors.New("the NFS server is starting")
	}
	return v.Generation, c.SetDeadline(time.Time{})
}

func send(w io.Writer, message any) error {
	text, err := json.Marshal(message)
	if err == nil {
		_, err = w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(text))), text...))
	}
	return err
}

func receive(r io.Reader, message any) error {
	var length uint16
	if err := binary.Read(r, binary.BigEndian, &length); err != nil {
		return err
	}
	if length > maxMessage {
		return fmt.Errorf("a handshake message of %d bytes; the limit is %d", length, maxMessage)
	}
	text := make([]byte, length)
	if _, err := io.ReadFull(r, text); err != nil {
		return err
	}
	return json.Unmarshal(text, message)
}
