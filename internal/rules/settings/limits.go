package settings

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/block"
)

// The spellings of I/O limits:
//
//	parameter  means the same                              refused, with the right form
//	IOPS       5000, 5k, "5 K", "5000 IOPS", 5000/s        5,000, 5Ki, 99
//	bandwidth  100Mi, 100MiB/s, "100 mib/s", 104857600     100Mb/s, 100Mbps, 100Mbit/s, 9M
//	           100M, 100MB/s, 0.1G, 100000000
//	burst      10s, "10 S"                                 10, 2h
//	no limit   none, unlimited, 0

var limitParameters = []parameter{
	{"maxIops", true, func(s *spec, v string) error { return parseIOPS(&s.MaxIops, v) }},
	{"maxReadIops", true, func(s *spec, v string) error { return parseIOPS(&s.MaxReadIops, v) }},
	{"maxWriteIops", true, func(s *spec, v string) error { return parseIOPS(&s.MaxWriteIops, v) }},
	{"maxBps", true, func(s *spec, v string) error { return parseBandwidth(&s.MaxBps, v) }},
	{"maxReadBps", true, func(s *spec, v string) error { return parseBandwidth(&s.MaxReadBps, v) }},
	{"maxWriteBps", true, func(s *spec, v string) error { return parseBandwidth(&s.MaxWriteBps, v) }},
	{"burst", true, func(s *spec, v string) error { return parseBurst(&s.Burst, v) }},
}

// IsLimit reports whether a parameter is one of the I/O limits.
func IsLimit(name string) bool {
	return slices.ContainsFunc(limitParameters, func(p parameter) bool { return p.name == name })
}

var (
	iopsShape      = regexp.MustCompile(`(?i)^(\d+(?:\.\d+)?) *([km]?) *(?:iops|/s)?$`)
	bandwidthShape = regexp.MustCompile(`(?i)^(\d+(?:\.\d+)?) *([kmgt]i?|)b?(?:/s)?$`)
	bitsShape      = regexp.MustCompile(`[KMGT]i?b(/s)?$|(?i:bps|bits?(/s)?)$`)
	multipliers    = map[string]float64{"": 1, "k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12, "ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40}
)

func meansNone(v string) bool {
	return strings.EqualFold(v, "none") || strings.EqualFold(v, "unlimited")
}

// parseRate reads a number with a multiplier. It returns 0 for no limit.
func parseRate(v string, shape *regexp.Regexp) (rate float64, ok bool) {
	m := shape.FindStringSubmatch(v)
	if m == nil {
		return 0, meansNone(v)
	}
	n, err := strconv.ParseFloat(m[1], 64)
	multiplier, known := multipliers[strings.ToLower(m[2])]
	return n * multiplier, err == nil && known
}

func parseIOPS(into *int64, v string) error {
	n, ok := parseRate(v, iopsShape)
	switch {
	case !ok:
		return fmt.Errorf("%q is not a number of operations per second, such as 5000 or 5k, or none", v)
	case n != 0 && n < block.MinIOPS:
		return fmt.Errorf("%q is too low for a file system; the least value is %d", v, block.MinIOPS)
	case n > block.MaxIOPS:
		return fmt.Errorf("%q is more than %d; write none for no limit", v, block.MaxIOPS)
	}
	*into = int64(math.Round(n))
	return nil
}

func parseBandwidth(into **resource.Quantity, v string) error {
	n, ok := parseRate(v, bandwidthShape)
	switch {
	case bitsShape.MatchString(v):
		return fmt.Errorf("%q may mean bits; give bytes per second, such as 100Mi or 100MB/s", v)
	case !ok:
		return fmt.Errorf("%q is not a number of bytes per second, such as 100Mi or 100MB/s, or none", v)
	case n != 0 && n < block.MinBPS:
		return fmt.Errorf("%q is too low for a file system; the least value is %v", v, block.Rate{PerSecond: block.MinBPS, OfBytes: true})
	case n > block.MaxBPS:
		return fmt.Errorf("%q is more than %v; write none for no limit", v, block.Rate{PerSecond: block.MaxBPS, OfBytes: true})
	}
	*into = bandwidthOf(uint64(math.Round(n)))
	return nil
}

// bandwidthOf gives equal rates the same text. It returns nil for no limit.
func bandwidthOf(bytes uint64) *resource.Quantity {
	if bytes == 0 {
		return nil
	}
	if bytes%(1<<20) == 0 {
		return resource.NewQuantity(int64(bytes), resource.BinarySI)
	}
	return resource.NewQuantity(int64(bytes), resource.DecimalSI)
}

func parseBurst(into **metav1.Duration, v string) error {
	d, err := time.ParseDuration(strings.ToLower(strings.ReplaceAll(v, " ", "")))
	switch {
	case meansNone(v), err == nil && d == 0:
		*into = nil
	case err != nil || d < block.MinBurst || d > block.MaxBurst:
		return fmt.Errorf("%q is not a duration from 100ms to 1h, such as 10s, or none", v)
	default:
		*into = &metav1.Duration{Duration: d}
	}
	return nil
}

// LimitsOf returns the limits that a target enforces.
func LimitsOf(l v1alpha1.IOLimits) block.Limits {
	count := func(n int64) uint64 { return uint64(max(n, 0)) }
	bytes := func(q *resource.Quantity) uint64 {
		if q == nil {
			return 0
		}
		return count(q.Value())
	}
	out := block.Limits{IOPS: count(l.MaxIops), ReadIOPS: count(l.MaxReadIops), WriteIOPS: count(l.MaxWriteIops),
		BPS: bytes(l.MaxBps), ReadBPS: bytes(l.MaxReadBps), WriteBPS: bytes(l.MaxWriteBps)}
	if l.Burst != nil {
		out.Burst = l.Burst.Duration
	}
	return out
}

// ParseLimits reads the parameters of limits alone, for a volume without a class.
func ParseLimits(values map[string]string) (block.Limits, error) {
	var s spec
	err := set(&s, values, "command", limitParameters)
	return LimitsOf(s.IOLimits), err
}
