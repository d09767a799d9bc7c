package zvols

import (
	"context"
	"fmt"
	"sync"

	"github.com/cask-storage/cask/pkg/ioc"
)

// turns lets one call at a time work on each extent.
type turns struct {
	taken sync.Map // by extent: a channel that is closed at the end of the turn
}

func (t *turns) take(ctx context.Context, name string) (release func(), err error) {
	done := make(chan struct{})
	for {
		other, taken := t.taken.LoadOrStore(name, done)
		if !taken {
			return func() {
				t.taken.Delete(name)
				close(done)
			}, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, &ioc.Error{Code: ioc.CodeUnavailable, Object: fmt.Sprintf("extent %q", name), Detail: "an earlier command of ZFS still runs", Cause: ctx.Err()}
		}
	}
}
