package snapshotio

import (
	"context"

	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

type backgroundKey struct{}

// InBackground returns a context for reads that no application waits for. The Server lets them
// yield to the hosts of its own volume.
func InBackground(ctx context.Context) context.Context {
	return context.WithValue(ctx, backgroundKey{}, true)
}

// readFlags returns the flags of a Read with this context.
func readFlags(ctx context.Context) uint8 {
	if ctx.Value(backgroundKey{}) != nil {
		return replication.FlagBackground
	}
	return 0
}

// replyInTurn lets a background read wait before it takes one of the answers, so that it keeps no
// other read waiting.
func (s Server) replyInTurn(ctx context.Context, p *peer.Conn, m replication.Message) error {
	background := m.Type == replication.Read && m.Flags&replication.FlagBackground != 0
	if !background || s.Yield == nil {
		return s.reply(ctx, p, m)
	}
	return s.Yield(ctx, func() error { return s.reply(ctx, p, m) })
}
