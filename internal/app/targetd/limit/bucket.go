package limit

import (
	"time"

	"github.com/cask-storage/cask/pkg/block"
)

// instant is the time since the Limiter was made.
type instant = time.Duration

// bucket is a token bucket that counts in time. A request passes while the bucket is not in debt,
// and pays afterwards. So a large request waits no longer than a small one.
type bucket struct {
	rate    uint64 // tokens per second; 0: unlimited
	burst   time.Duration
	readyAt instant // when the debt is paid; the time since then is saved, up to burst
}

// configure changes the limit. A new rate begins without debt and without savings.
func (b *bucket) configure(now instant, rate uint64, burst time.Duration) {
	if rate != b.rate {
		b.rate, b.readyAt = rate, now
	}
	b.burst = max(burst, block.MinBurst)
}

// charge takes tokens. Debt beyond block.MaxDelay is forgiven, because it could not be enforced.
func (b *bucket) charge(now instant, tokens uint64) {
	if b.rate == 0 {
		return
	}
	cost := time.Duration(min(float64(tokens)*float64(time.Second)/float64(b.rate), float64(block.MaxDelay)))
	b.readyAt = min(max(b.readyAt, now-b.burst)+cost, now+block.MaxDelay)
}

// allowance limits requests and bytes.
type allowance struct{ requests, bytes bucket }

func (a *allowance) isLimited() bool { return a.requests.rate != 0 || a.bytes.rate != 0 }

func (a *allowance) readyAt() instant { return max(a.requests.readyAt, a.bytes.readyAt) }

func (a *allowance) charge(now instant, r *block.Request) {
	a.requests.charge(now, 1)
	if r.Op == block.OpRead || r.Op == block.OpWrite {
		a.bytes.charge(now, r.Extent.Len)
	}
}
