package block

import (
	"fmt"
	"strings"
	"time"
)

// The range of a limit. The least rates let the 128 commands of an initiator, of 1 MiB each,
// complete within MaxDelay.
const (
	MinIOPS  = 100
	MaxIOPS  = 10_000_000
	MinBPS   = 10_000_000
	MaxBPS   = 1 << 40
	MinBurst = 100 * time.Millisecond // also the default; it makes up for late timers
	MaxBurst = time.Hour
)

// MaxDelay is how long limits may delay a command. Linux gives a command up after 30 seconds.
const MaxDelay = 15 * time.Second

// Limits are the highest rates at which hosts may use a device, in requests and in bytes per
// second. A rate of 0 is unlimited.
type Limits struct {
	IOPS      uint64 `json:"maxIops,omitempty"`
	ReadIOPS  uint64 `json:"maxReadIops,omitempty"`
	WriteIOPS uint64 `json:"maxWriteIops,omitempty"`
	BPS       uint64 `json:"maxBps,omitempty"`
	ReadBPS   uint64 `json:"maxReadBps,omitempty"`
	WriteBPS  uint64 `json:"maxWriteBps,omitempty"`
	// Burst is for how long an unused rate is saved. 0 is MinBurst.
	Burst time.Duration `json:"burstNanoseconds,omitempty"`
}

// Rate is one of the Limits, with the name of its parameter.
type Rate struct {
	Name      string
	PerSecond uint64
	OfBytes   bool // otherwise it counts requests
}

// Rates lists the rates that are limited.
func (l Limits) Rates() (limited []Rate) {
	for _, r := range []Rate{
		{"maxIops", l.IOPS, false}, {"maxReadIops", l.ReadIOPS, false}, {"maxWriteIops", l.WriteIOPS, false},
		{"maxBps", l.BPS, true}, {"maxReadBps", l.ReadBPS, true}, {"maxWriteBps", l.WriteBPS, true},
	} {
		if r.PerSecond != 0 {
			limited = append(limited, r)
		}
	}
	return limited
}

// Check returns an error if a limit is out of its range.
func (l Limits) Check() error {
	for _, r := range l.Rates() {
		least, most := r, r
		least.PerSecond, most.PerSecond = MinIOPS, MaxIOPS
		if r.OfBytes {
			least.PerSecond, most.PerSecond = MinBPS, MaxBPS
		}
		if r.PerSecond < least.PerSecond || r.PerSecond > most.PerSecond {
			return fmt.Errorf("%s is %v: give %v to %v, or 0 for no limit", r.Name, r, least, most)
		}
	}
	if l.Burst != 0 && (l.Burst < MinBurst || l.Burst > MaxBurst) {
		return fmt.Errorf("burst is %v: give %v to %v", l.Burst, MinBurst, MaxBurst)
	}
	return nil
}

func (l Limits) String() string {
	var parts []string
	for _, r := range l.Rates() {
		parts = append(parts, r.Name+" "+r.String())
	}
	if parts == nil {
		return "none"
	}
	return fmt.Sprintf("%s, burst %v", strings.Join(parts, ", "), max(l.Burst, MinBurst))
}

// String is the rate without its name. Bytes have the largest unit that is exact.
func (r Rate) String() string {
	if !r.OfBytes {
		return fmt.Sprint(r.PerSecond)
	}
	for _, unit := range []struct {
		name  string
		bytes uint64
	}{{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"GB", 1e9}, {"MiB", 1 << 20}, {"MB", 1e6}} {
		if r.PerSecond%unit.bytes == 0 {
			return fmt.Sprintf("%d%s/s", r.PerSecond/unit.bytes, unit.name)
		}
	}
	return fmt.Sprintf("%dB/s", r.PerSecond)
}
