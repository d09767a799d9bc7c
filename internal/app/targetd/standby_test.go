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
