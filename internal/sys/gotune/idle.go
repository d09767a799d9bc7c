package gotune

import (
	"runtime"
	"runtime/debug"
	"time"
)

// started is the origin of the ticks.
var started = time.Now()

// UntilTick returns the time to the next multiple of period since the process started. Periodic
// work that waits for it wakes the process once, together with all other work whose period
// divides its own.
func UntilTick(period time.Duration) time.Duration {
	// The clock of testing/synctest is before started.
	return period - (time.Since(started)%period+period)%period
}

// NextTick returns a channel that receives after UntilTick.
func NextTick(period time.Duration) <-chan time.Time { return time.After(UntilTick(period)) }

// ReleaseMemory returns all unused memory of Go's heap to the kernel. An idle process would keep
// it for minutes, and some of it forever.
func ReleaseMemory() {
	runtime.GC() // a sync.Pool is empty after two collections
	debug.FreeOSMemory()
}
