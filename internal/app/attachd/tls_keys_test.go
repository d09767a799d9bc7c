//go:build linux

package attachd

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/attach/agent"
	"github.com/cask-storage/cask/pkg/attach/initiator"
)

func TestWrongKeysAreRefusedWithTLS(t *testing.T) {
	keys, tunnel := newTunnel(t)
	other, _ := newTunnel(t)
	for _, encrypted := range []bool{false, true} {
		_, r := serveTapped(t, keys, tunnel)
		r.TLS, r.Secrets = encrypted, other
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if _, err := initiator.OpenerWithTLS(slog.New(slog.DiscardHandler), dialTLS)(ctx, r); !errors.Is(err, agent.ErrRefused) {
			t.Errorf("TLS %v: %v", encrypted, err)
		}
	}
}
