package snapshotio

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// The reads for a clone's application do not yield.
func TestOnlyBackgroundReadsYield(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var yielded atomic.Int32
	log, s := slog.New(slog.DiscardHandler), &source{content: []byte("content")}
	server := Server{Volume: "a", Read: s.read, Log: log, Yield: func(_ context.Context, answer func() error) error {
		yielded.Add(1)
		return answer()
	}}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(t.Context(), l) }) // ends with the test
	t.Cleanup(serving.Wait)
	r := NewReader(Options{Address: l.Addr().String(), Volume: "a", Seq: 7, Log: log})
	defer r.Close()
	for want, ctx := range []context.Context{t.Context(), InBackground(t.Context())} {
		p := make([]byte, len(s.content))
		if err := r.ReadAt(ctx, p, 0); err != nil || string(p) != "content" || int(yielded.Load()) != want {
			t.Errorf("%q, %v; %d reads have yielded, want %d", p, err, yielded.Load(), want)
		}
	}
}
