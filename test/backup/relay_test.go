package backup

import (
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cask-storage/cask/internal/backup/bucket"
)

// relay counts the bytes between the tools and the server, in both directions and with the headers of HTTP.
type relay struct {
	config      bucket.Config // through the relay
	connections sync.WaitGroup
	up, down    atomic.Int64
}

func newRelay(t *testing.T, config bucket.Config) *relay {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	r := &relay{config: config}
	r.config.Endpoint = "http://" + l.Addr().String()
	var accepting sync.WaitGroup
	t.Cleanup(func() {
		_ = l.Close()
		accepting.Wait()
		r.connections.Wait()
	})
	accepting.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			server, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(config.Endpoint, "http://"))
			if err != nil {
				_ = client.Close() // the tool reports it
				continue
			}
			r.connections.Go(func() { pass(server, client, &r.up) })
			r.connections.Go(func() { pass(client, server, &r.down) })
		}
	})
	return r
}

func pass(to, from net.Conn, count *atomic.Int64) {
	n, _ := io.Copy(to, from) // it ends when either side has gone
	count.Add(n)
	_ = to.Close()
}

// take returns the bytes since its last call. The tool must have ended.
func (r *relay) take() (up, down int64) {
	r.connections.Wait()
	return r.up.Swap(0), r.down.Swap(0)
}
