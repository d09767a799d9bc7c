package vhostuser

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// canned is a back end that says these bytes, whatever it is asked. The tests of package dmu
// have real ones.
type canned []byte

func (canned) Context() context.Context { return context.Background() }

func (canned) Size(context.Context) (uint64, error) { return 1 << 30, nil }

func (c canned) Connect(context.Context) (*net.UnixConn, Disk, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, Disk{}, err
	}
	near, far := os.NewFile(uintptr(fds[0]), ""), os.NewFile(uintptr(fds[1]), "")
	defer near.Close()
	go func() { // ends with the connection
		defer far.Close()
		_, _ = far.Write(c)
		_ = unix.Shutdown(fds[1], unix.SHUT_WR)
		_, _ = io.Copy(io.Discard, far)
	}()
	conn, err := net.FileConn(near)
	return conn.(*net.UnixConn), Disk{Size: 1 << 30}, err
}

const good = version1 | protocolFeatures | blkFlush

func offering(features, sectors uint64) (c canned) {
	for i, body := range []any{features, uint64(protocolConfig), blkConfig{Sectors: sectors}, features} {
		request := []uint32{getFeatures, getProtocolFeatures, getConfig, getFeatures}[i]
		c, _ = binary.Append(c, binary.NativeEndian, header{request, flagVersion | flagReply, uint32(binary.Size(body))})
		c, _ = binary.Append(c, binary.NativeEndian, body)
	}
	return c
}

func TestRefused(t *testing.T) {
	for want, c := range map[string]canned{
		"cannot flush":      offering(good&^blkFlush, 1<<21),
		"lacks virtio 1":    offering(good&^version1, 1<<21),
		"is read-only":      offering(good|blkReadOnly, 1<<21),
		"has 512 of":        offering(good, 1),
		"answers request 1": canned("HTTP/1.1 400 Bad Request"),
	} {
		if _, err := Dial(t.Context(), c, nil); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// FuzzAnswers: only a back end that can flush gets a session.
func FuzzAnswers(f *testing.F) {
	f.Add([]byte(offering(good, 1<<21)))
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := dialOnce(t.Context(), canned(b), nil); err == nil {
			if s.Close(); binary.NativeEndian.Uint64(b[12:])&good != good {
				t.Error("a session without the features that it needs")
			}
		}
	})
}
