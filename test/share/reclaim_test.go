//go:build linux

package share

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/share/link"
	"github.com/cask-storage/cask/internal/share/nfs"
	"github.com/cask-storage/cask/internal/sys/waittest"
)

// wire is the network between one node and the gate.
type wire struct {
	deaf  atomic.Bool // replies are lost
	flaky atomic.Bool // connections break at random
}

func (s *share) mountOver(w *wire, name string) *client {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(s.t, err)
	s.t.Cleanup(func() { l.Close() })
	gate := s.Listen
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			go w.carry(near, gate)
		}
	}()
	s.Listen = l.Addr().String()
	defer func() { s.Listen = gate }()
	return s.mount(name)
}

func (w *wire) carry(near net.Conn, gate string) {
	defer near.Close()
	far, err := net.Dial("tcp", gate)
	if err != nil {
		return
	}
	go func() {
		defer far.Close()
		_, _ = io.Copy(far, near)
	}()
	for b := make([]byte, 64<<10); ; {
		n, err := far.Read(b)
		if err != nil {
			return
		}
		if w.flaky.Load() && rand.N(200) == 0 {
			return
		}
		if !w.deaf.Load() {
			_, _ = near.Write(b[:n]) // the other direction notices a failure
		}
	}
}

// The server gives a lock to the next node, and dies before the first has heard that it has let go.
func TestFUSEReleasedLockIsNotReclaimed(t *testing.T) {
	t.Parallel()
	for name, kind := range map[string]int16{"unlock": unix.F_UNLCK, "downgrade": unix.F_RDLCK} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, w := newShare(t), new(wire)
			first, next := s.mountOver(w, "a").open("f", os.O_RDWR|os.O_CREATE), s.mount("b").open("f", os.O_RDWR)
			defer first.Close()
			defer next.Close()
			defer w.deaf.Store(false)
			must(t, lock(first, unix.F_SETLK, unix.F_WRLCK))
			w.deaf.Store(true)
			released := make(chan error, 1)
			go func() { released <- lock(first, unix.F_SETLK, kind) }()
			must(t, lock(next, unix.F_SETLKW, unix.F_RDLCK))
			s.killGanesha()
			must(t, writeAt(next, "b", 0))
			w.deaf.Store(false)
			must(t, <-released, writeAt(first, "a", 1), writeAt(next, "b", 2))
		})
	}
}

func TestLocksOutlastRestartsInTheGracePeriod(t *testing.T) {
	t.Parallel()
	s, w := newShare(t), new(wire)
	f := s.mountOver(w, "a").open("f", os.O_RDWR|os.O_CREATE)
	defer f.Close()
	must(t, lock(f, unix.F_SETLK, unix.F_WRLCK))
	w.deaf.Store(true)
	for range 3 {
		s.restartGanesha()
	}
	w.deaf.Store(false)
	g := s.mount("b").open("f", os.O_RDWR)
	defer g.Close()
	if err := lock(g, unix.F_SETLK, unix.F_WRLCK); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("another node's lock: %v", err)
	}
	must(t, writeAt(f, "x", 0), f.Sync())
}

// With nfs.nfs4_unique_id, the name of Linux's client has a slash, and Ganesha writes it in another way.
func TestClientsWithAUniqueIDReclaim(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	must(t, os.WriteFile(s.files+"/f", nil, 0o644))
	resumed, resume := context.WithCancel(t.Context())
	defer resume()
	uniqueIDs := map[string]string{"short": "node", "long": strings.Repeat("x", 100)}
	results := make(chan error, 100)
	for id, unique := range uniqueIDs {
		s.clients[id] = id
		s.applyClients()
		follower := &link.Follower{Share: s.Share, Address: s.Listen, Client: link.Hello{Node: id, ID: id}}
		var file nfs.Handle
		c := nfs.New(t.Context(), nfs.Options{Dial: follower.Dial, Owner: "Linux NFSv4.2 " + unique + "/" + link.OwnerPrefix + id, Log: slog.Default(),
			Reclaim: func(call nfs.Call) error {
				if file == "" {
					return nil
				}
				<-resumed.Done()
				err := call.Run(nfs.Put(file), nfs.ReclaimOpen(nfs.ReadWrite, new(nfs.StateID)))
				if nfs.IsTransient(err) {
					return err
				}
				results <- err
				return nil
			}})
		must(t, c.Run(nfs.PutRoot(), nfs.Lookup("f"), nfs.GetHandle(&file)))
		go c.KeepLease()
	}
	s.restartGanesha()
	s.restartGanesha()
	resume()
	for range uniqueIDs {
		if err := <-results; err != nil {
			t.Errorf("reclaim: %v", err)
		}
	}
}

func (s *share) restartGanesha() {
	const loaded = "Now IN GRACE"
	starts := s.countInLog(loaded)
	s.killGanesha()
	waittest.For(s.t, "the next server has read the records", func() bool { return s.countInLog(loaded) > starts })
	time.Sleep(200 * time.Millisecond)
}

func (s *share) countInLog(text string) int {
	log, _ := os.ReadFile(s.dir + "/log")
	return bytes.Count(log, []byte(text))
}
