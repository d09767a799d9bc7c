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
	// Kubernetes ends the predecessor only when this pod is ready. Hosts that the Service sends
	// here already wait in the listener's queue.
	c.standBy(ctx, c.AwaitPredecessor, "/healthz", "/readyz")
	if err := ctx.Err(); err != nil {
		return settings, err
	}
	return c.Cluster.First(ctx)
}

// standBy answers the probes with these paths while it waits.
func (c Config) standBy(ctx context.Context, wait func(context.Context), paths ...string) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	mux := http.NewServeMux()
	for _, path := range paths {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintln(w, "Standby: waiting for another target to stop")
		})
	}
	wg.Go(func() { // ends with ctx
		if err := (probes.Server{Address: c.Health, Handler: mux}).Start(ctx); err != nil {
			c.Log.Error("no probes while this target stands by", "err", err)
		}
	})
	wait(ctx)
}
