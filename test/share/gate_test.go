//go:build linux

package share

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/share/link"
	"github.com/cask-storage/cask/internal/share/nfs"
	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/nvme/dhchap"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

func TestGateAdmitsOnlyItsClients(t *testing.T) {
	t.Parallel()
	s := newShare(t, func(s *share) { s.Share.Encrypt = true })
	a := s.mount("a")
	a.write("f", strings.Repeat("encrypted", 1<<17))
	expect(t, s.files+"/f", strings.Repeat("encrypted", 1<<17))
	otherKeys, err := dhchap.NewSecrets()
	must(t, err)
	for name, c := range map[string]struct {
		change func(*link.Follower)
		want   error
	}{
		"its client":     {func(*link.Follower) {}, nil},
		"another key":    {func(f *link.Follower) { f.Share.Secrets = otherKeys }, peer.ErrProof},
		"another volume": {func(f *link.Follower) { f.Share.Volume = "other" }, peer.ErrProof},
		"another ID":     {func(f *link.Follower) { f.Client.ID = "OLD" }, link.ErrRefused},
		"another node":   {func(f *link.Follower) { f.Client.Node = "b" }, link.ErrRefused},
		"no name":        {func(f *link.Follower) { f.Client = link.Hello{} }, link.ErrRefused},
		"no TLS":         {func(f *link.Follower) { f.Share.Encrypt = false }, link.ErrRefused},
	} {
		f := &link.Follower{Share: s.Share, Address: s.Listen, Client: link.Hello{Node: "a", ID: a.id}}
		c.change(f)
		conn, err := f.Dial(t.Context())
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
		if err == nil {
			conn.Close()
		}
	}
	if conn, err := net.Dial("tcp", s.Plain); err == nil {
		conn.Close()
		t.Error("the port of plain NFS is open without an allowed range")
	}
}

// plainMkdir creates a directory as root, from a source address.
func plainMkdir(ctx context.Context, from, to, name string, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c := nfs.New(ctx, nfs.Options{Owner: name, Reclaim: func(nfs.Call) error { return nil }, Log: slog.New(slog.DiscardHandler),
		Dial: func(ctx context.Context) (net.Conn, error) { return dialer.DialContext(ctx, "tcp", to) }})
	go c.KeepLease()
	return c.Run(nfs.PutRoot(), nfs.Make(nfs.Entry{Name: name, Mode: syscall.S_IFDIR | 0o755}))
}

func TestPlainNFSIsByAddress(t *testing.T) {
	t.Parallel()
	s := newShare(t, func(s *share) { s.Allow = []netip.Prefix{netip.MustParsePrefix("127.0.7.0/24")} })
	must(t, plainMkdir(t.Context(), "127.0.7.9", s.Plain, "allowed", waittest.Patience))
	var st unix.Stat_t
	if must(t, unix.Stat(s.files+"/allowed", &st)); st.Uid != 65534 {
		t.Errorf("the root of an outside machine has created a directory of user %d", st.Uid)
	}
	for name, to := range map[string]string{"other-address": s.Plain, "port-of-nodes": s.Listen, "past-the-gate": netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(s.ServerPort)).String()} {
		err := plainMkdir(t.Context(), "127.0.8.9", to, name, time.Second)
		if _, errStat := os.Stat(s.files + "/" + name); err == nil || errStat == nil {
			t.Errorf("%s: got in", name)
		}
	}
}

// A request that the server has, and has not executed, could overwrite what the replacement writes.
func TestFenceWaitsForTheLastRequest(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	a, b := s.mount("a"), s.mount("b")
	f := a.open("f", os.O_RDWR|os.O_CREATE)
	defer f.Close()
	s.freeze(freeze)
	defer func() { _ = s.thawIfFrozen() }()
	written := make(chan error, 1)
	go func() { written <- errors.Join(writeAt(f, "old", 0), f.Sync()) }()
	waittest.For(t, "the write waits in the server", s.hasBlockedThread)
	delete(s.clients, a.id)
	wanted := s.writeClients()
	if !waittest.Throughout(time.Second, func() bool { return !s.isApplied(wanted) }) {
		t.Error("the client counts as fenced while its write is in the server")
	}
	must(t, s.thawIfFrozen())
	s.applyClients()
	b.write("f", "new")
	waittest.For(t, "the node knows that it is refused", func() bool { return a.info().Link.Refused })
	a.force()
	go a.plugin.Start(t.Context()) //nolint:errcheck // it returns nil. Before Linux 6.5 only it ends later calls
	if err := <-written; err == nil {
		t.Error("the fenced node's write has succeeded")
	}
	expect(t, s.files+"/f", "new")
}
