package ride

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// A target that is back within some seconds is found quickly. One that stays away is left in peace.
func TestReconnectIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start, last := time.Now(), time.Now()
		d := &Device{done: make(chan struct{}), log: slog.New(slog.DiscardHandler)}
		d.cfg.Connect = func(context.Context, string) (Session, Shape, error) {
			away, waited := time.Since(start), time.Since(last)
			last = time.Now()
			if away < 8*time.Second && waited > 250*time.Millisecond {
				t.Errorf("waited %v after %v without a target", waited, away)
			}
			if away > 15*time.Second && waited < time.Second {
				t.Errorf("waited only %v after %v without a target", waited, away)
			}
			return nil, Shape{}, errors.New("refused")
		}
		d.run(ctx)
	})
}
