package settings

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block"
)

func TestLimitSpellings(t *testing.T) {
	for _, c := range []struct {
		name      string
		spellings []string
		want      block.Limits
	}{
		{"maxIops", []string{"5000", " 5k", "5 K", "5000 IOPS", "5000/s", "0.005M"}, block.Limits{IOPS: 5000}},
		{"maxReadIops", []string{"100", "0.1k"}, block.Limits{ReadIOPS: 100}},
		{"maxWriteIops", []string{"1100", "1.1k"}, block.Limits{WriteIOPS: 1100}},
		{"maxBps", []string{"100Mi", "100MiB/s", "100 mib/s", "104857600", "102400Ki", "104857600B/s"}, block.Limits{BPS: 100 << 20}},
		{"maxReadBps", []string{"10M", "10MB/s", "10 mb/s", "10m", "0.01G", "10000000"}, block.Limits{ReadBPS: 10e6}},
		{"maxWriteBps", []string{"1.5Gi", "1536Mi"}, block.Limits{WriteBPS: 3 << 29}},
		{"burst", []string{"90s", "1m30s", "90 S"}, block.Limits{Burst: 90 * time.Second}},
		{"maxIops", []string{"none", "None", "unlimited", "0"}, block.Limits{}},
		{"maxBps", []string{"none", "UNLIMITED", "0", "0MB/s"}, block.Limits{}},
		{"burst", []string{"none", "0", "0s"}, block.Limits{}},
	} {
		var first []Setting
		for _, v := range c.spellings {
			s, _, err := Parse(map[string]string{c.name: v}, nil)
			if first == nil {
				first = Of(s)
			}
			if got := LimitsOf(s.IOLimits); err != nil || got != c.want || !reflect.DeepEqual(Of(s), first) {
				t.Errorf("%s %q: %+v, %s, %v", c.name, v, got, text(s), err)
			}
		}
	}
}

func TestLimitErrors(t *testing.T) {
	for _, c := range []struct {
		name   string
		values []string
		want   string
	}{
		{"maxIops", []string{"99", "1", "0.2"}, "the least value is 100;"},
		{"maxWriteIops", []string{"", "-1", "5,000", "5Ki", "fast", "1e3", "10MB/s"}, "such as 5000 or 5k"},
		{"maxReadIops", []string{"11M", "99999999999999999999999"}, "write none"},
		{"maxBps", []string{"100", "9M", "9Mi", "0.1"}, "the least value is 10MB/s"},
		{"maxReadBps", []string{"100Mb/s", "100Mbps", "1 Gbit/s", "100MBps"}, "give bytes per second"},
		{"maxWriteBps", []string{"", "-10M", "10 X", "10M/min"}, "such as 100Mi"},
		{"maxWriteBps", []string{"2Ti"}, "write none"},
		{"burst", []string{"", "10", "50ms", "2h", "-1s"}, "from 100ms to 1h"},
		{"maxIOPS", []string{"100"}, `write it as "maxIops"`},
	} {
		for _, v := range c.values {
			_, _, err := Parse(nil, map[string]string{c.name: v})
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), c.name) {
				t.Errorf("%s %q: %v, want %q", c.name, v, err, c.want)
			}
		}
	}
}

func TestLimitsChangeOnline(t *testing.T) {
	s, _, err := Parse(map[string]string{"maxIops": "500", "maxBps": "50Mi", "burst": "5s"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		attributes map[string]string
		want       string
	}{
		{map[string]string{"replicas": "2"}, "maxIops 500, maxBps 50MiB/s, burst 5s"},
		{map[string]string{"maxIops": "none", "maxWriteBps": "20M", "burst": "none"}, "maxBps 50MiB/s, maxWriteBps 20MB/s, burst 100ms"},
		{map[string]string{"maxBps": "0", "maxWriteBps": "none"}, "none"},
	} {
		if err := Change(&s, c.attributes); err != nil || LimitsOf(s.IOLimits).String() != c.want {
			t.Errorf("%v: %v, %v", c.attributes, LimitsOf(s.IOLimits), err)
		}
	}
}

// What a class may say, a target accepts.
func FuzzLimits(f *testing.F) {
	f.Add("1.5k", "10MB/s", "1s")
	f.Fuzz(func(t *testing.T, iops, bandwidth, burst string) {
		l, err := ParseLimits(map[string]string{"maxIops": iops, "maxBps": bandwidth, "burst": burst})
		if err == nil && l.Check() != nil {
			t.Error(l.Check())
		}
	})
}
