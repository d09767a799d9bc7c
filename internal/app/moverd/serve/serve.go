// Package serve is the mover of a restore. It serves one backup to the target of the new volume,
// through a snapshotio.Server.
//
// It never ends because of the store or a key. It answers with the cause, which the target puts
// into the Volume's status, and opens the backup again with what its Secrets have by then.
//
//	what is wrong                          reads
//	-------------------------------------  ------------------------------------------------
//	the store is away or refuses           are refused with the cause; the target repeats them
//	the private key is missing or wrong    the same
//	the backup has another size            the same
//	the backup does not exist, or expired  fail as volume.ErrNoSnapshot
//	a part is corrupt or missing           fail as block.ErrMedium, if they need that part
//
// Concurrency: Run owns the goroutine that opens the backup, and those of the server.
package serve

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/cask-storage/cask/internal/app/moverd/task"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/rules/settings"
	"github.com/cask-storage/cask/internal/snapshotio"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

// Run is the command mover.CommandServe.
func Run(ctx context.Context, env *task.Env) (any, error) {
	var t mover.Serve
	if err := env.DecodeTask(&t); err != nil {
		return nil, err
	}
	id, err := backups.ParseID(t.Backup)
	if err != nil {
		return nil, task.Fail(mover.ReasonInvalid, err)
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", t.Listen)
	if err != nil {
		return nil, err
	}
	b := newBackup(env, id, t.Size)
	ctx, cancel := context.WithCancel(ctx)
	var opening sync.WaitGroup
	defer opening.Wait()
	defer cancel()
	opening.Go(func() { b.keepOpen(ctx) }) // ends with ctx
	return nil, snapshotio.Server{Volume: t.Backup, Keys: peer.Keys{Dir: filepath.Join(env.Secrets, mover.PeersDir)},
		Read: b.read, Allocated: b.listAllocated, Changed: refuseChanges, Yield: limitCopy(env.Store), Remote: true, Log: env.Log}.Serve(ctx, l)
}

// bytesPerRead is the bandwidth that one read of a copy, of 1 MiB, uses in a quarter of a second.
const bytesPerRead = 4 << 20

// limitCopy lets few reads of the copy queue at the store's limit of bandwidth, because the reads
// of the application wait behind them. Without a limit it returns nil.
func limitCopy(s mover.Store) func(ctx context.Context, answer func() error) error {
	parsed, err := settings.StoreOf(s.BackupStoreSpec)
	if err != nil || parsed.Bandwidth == 0 { // open reports the error
		return nil
	}
	turns := semaphore.NewWeighted(max(1, parsed.Bandwidth/bytesPerRead))
	return func(ctx context.Context, answer func() error) error {
		if err := turns.Acquire(ctx, 1); err != nil {
			return err
		}
		defer turns.Release(1)
		return answer()
	}
}

func (b *backup) read(ctx context.Context, seq history.Seq, p []byte, off uint64) error {
	return b.use(ctx, seq, func(r *series.Reader) error { return r.ReadAt(ctx, p, off) })
}

func (b *backup) listAllocated(ctx context.Context, seq history.Seq, from uint64) (page volume.Page, err error) {
	err = b.use(ctx, seq, func(r *series.Reader) (err error) {
		page.Extents, page.Next, err = r.Allocated(ctx, from)
		return err
	})
	return page, err
}

func refuseChanges(context.Context, store.Span, uint64) (volume.Page, error) {
	return volume.Page{}, fmt.Errorf("the mover of a restore has only one backup: %w", block.ErrUnsupported)
}
