package targetd

import (
	"context"
	"fmt"
	"net/http"
	"sync"

	"github.com/cask-storage/cask/internal/sys/probes"
	"github.com/cask-storage/cask/pkg/target"
)

// awaitTurn returns the settings to begin with, once this target may take the epoch.
func (c Config) awaitTurn(ctx context.Context) (target.Settings, error) {
	settings, err := c.Cluster.First(ctx)
	if err != nil || c.AwaitPredecessor == nil {
		return settings, err
	}
	c.standBy(ctx)
	if err := ctx.Err(); err != nil {
		return settings, err
	}
	return c.Cluster.First(ctx)
}

// standBy is ready while it waits, because Kubernetes ends the predecessor only then. Hosts that
// the Service sends here already wait in the listener's queue.
func (c Config) standBy(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	mux := http.NewServeMux()
	for _, path := range []string{"/healthz", "/readyz"} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintln(w, "Standby: waiting for the previous target to stop")
		})
	}
	wg.Go(func() { // ends with ctx
		if err := (probes.Server{Address: c.Health, Handler: mux}).Start(ctx); err != nil {
			c.Log.Error("no probes while this target stands by", "err", err)
		}
	})
	c.AwaitPredecessor(ctx)
}
