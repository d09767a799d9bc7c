package targetd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/cask-storage/cask/internal/app/targetd/frontend"
	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/scsi"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

// TestStandby: a target that stands by is ready and leaves the epoch alone. Then it serves.
func TestStandby(t *testing.T) {
	old := newTarget(t, frontend.ISCSI)
	stopOld := old.start(t)
	host := old.login(t, "a")

	next, released := old, make(chan struct{})
	hosts, health := listenLocal(t), listenLocal(t)
	next.Listen, next.Health = hosts.Addr().String(), health.Addr().String()
	hosts.Close()
	health.Close()
	next.Cluster = forgetfulCluster{settings: old.Settings, content: make(chan target.Snapshotter, 1)}
	next.Refused = errors.New("refused")
	next.AwaitPredecessor = func(context.Context) { <-released }
	defer next.start(t)()
	awaitOK(t, "http://"+next.Health+"/readyz")
	if st := command(t, host, cdb(scsi.SynchronizeCache10), nil); st != scsi.Good {
		t.Errorf("the old target answers %v", st)
	}

	stopOld() // fails if it was superseded
	close(released)
	next.login(t, "a")
	awaitOK(t, "http://"+next.Health+"/metrics")
}

// TestSupersededTargetStays: a target that exits is restarted, and takes the epoch back.
func TestSupersededTargetStays(t *testing.T) {
	old := newTarget(t, frontend.ISCSI)
	next := old
	hosts, health := listenLocal(t), listenLocal(t)
	next.Listen, old.Health = hosts.Addr().String(), health.Addr().String()
	hosts.Close()
	health.Close()
	waits, done := make(chan struct{}), make(chan error, 1)
	old.AwaitSuccessor = func(ctx context.Context) {
		close(waits)
		<-ctx.Done()
	}
	ctx, terminate := context.WithCancel(t.Context())
	defer terminate()
	go func() { done <- Run(ctx, old.Config) }() // ends with ctx
	old.login(t, "a")

	defer next.start(t)()
	next.login(t, "a")
	select {
	case <-waits:
	case err := <-done:
		t.Fatalf("the old target exits while the next one serves: %v", err)
	}
	awaitOK(t, "http://"+old.Health+"/healthz")
	terminate()
	if err := <-done; !errors.Is(err, volume.ErrSuperseded) {
		t.Errorf("the old target ends with %v", err)
	}
}

func awaitOK(t *testing.T, url string) {
	t.Helper()
	waittest.NoError(t, func() error {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", url, response.Status)
		}
		return nil
	})
}
