package settings

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// The limits of a BackupStore's settings.
const (
	minStoreBandwidth = 100_000
	maxStoreBandwidth = 1 << 40
	maxDays           = 3650
	day               = 24 * time.Hour
)

// Store has the settings of a BackupStore that are written as text.
type Store struct {
	KeepDeleted time.Duration
	Bandwidth   int64 // bytes per second; 0 is unlimited
}

// StoreOf reads the settings of a BackupStore.
func StoreOf(spec v1alpha1.BackupStoreSpec) (s Store, err error) {
	if s.KeepDeleted, err = ParseDays(cmp.Or(spec.KeepDeleted, "7d")); err != nil {
		return s, fmt.Errorf("spec.keepDeleted: %w", err)
	}
	if s.Bandwidth, err = parseStoreBandwidth(cmp.Or(strings.TrimSpace(spec.Bandwidth), "none")); err != nil {
		return s, fmt.Errorf("spec.bandwidth: %w", err)
	}
	_, err = ParseVerifyEvery(spec.VerifyEvery)
	return s, err
}

// DefaultVerifyEvery is also the default of the schema.
const DefaultVerifyEvery = 30 * day

// ParseVerifyEvery returns 0 for never, and the default together with an error.
func ParseVerifyEvery(text string) (time.Duration, error) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "":
		return DefaultVerifyEvery, nil
	case "never":
		return 0, nil
	}
	every, err := ParseDays(text)
	if err != nil || every < time.Minute {
		return DefaultVerifyEvery, fmt.Errorf("spec.verifyEvery: %q is not a duration from 1m to %dd, such as 7d, or never", text, maxDays)
	}
	return every, nil
}

var leadingDays = regexp.MustCompile(`^(\d{1,6}(?:\.\d+)?)(?:days?|d)(.*)$`)

// ParseDays reads a duration that may begin with days, such as 7d, "7 days", 1d12h, 90m or 0.
func ParseDays(text string) (time.Duration, error) {
	rest, days := strings.ToLower(strings.Join(strings.Fields(text), "")), 0.0
	if m := leadingDays.FindStringSubmatch(rest); m != nil {
		days, _ = strconv.ParseFloat(m[1], 64) // the pattern admits only numbers
		rest = cmp.Or(m[2], "0")
	}
	d, err := time.ParseDuration(rest)
	switch {
	case err != nil || d < 0:
		return 0, fmt.Errorf("%q is not a duration such as 36h or 7d", text)
	case days+d.Hours()/24 > maxDays:
		return 0, fmt.Errorf("%q is more than %dd", text, maxDays)
	}
	return time.Duration(days*float64(day)) + d, nil
}

func parseStoreBandwidth(v string) (int64, error) {
	n, ok := parseRate(v, bandwidthShape)
	switch {
	case bitsShape.MatchString(v):
		return 0, fmt.Errorf("%q may mean bits; give bytes per second, such as 10MB/s or 50Mi", v)
	case !ok:
		return 0, fmt.Errorf("%q is not a number of bytes per second, such as 10MB/s or 50Mi, or none", v)
	case n != 0 && n < minStoreBandwidth || n > maxStoreBandwidth:
		return 0, fmt.Errorf("%q is not between 100kB/s and 1Ti; write none for no limit", v)
	}
	return int64(math.Round(n)), nil
}
