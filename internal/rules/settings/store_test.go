package settings

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestStoreOf(t *testing.T) {
	for _, c := range []struct{ keep, bandwidth, want string }{
		{"", "", "{168h0m0s 0}"},
		{"0", "none", "{0s 0}"},
		{" 7 Days\r\n", " 10MB/s\n", "{168h0m0s 10000000}"},
		{"1d12h", "50Mi", "{36h0m0s 52428800}"},
		{"0.5d", "0", "{12h0m0s 0}"},
		{"7", "", "such as 36h or 7d"},
		{"-1h", "", "such as 36h or 7d"},
		{"1w", "", "such as 36h or 7d"},
		{"999999d", "", "more than 3650d"},
		{"", "100Mbit/s", "may mean bits"},
		{"", "10", "between 100kB/s and 1Ti"},
		{"", "fast", "such as 10MB/s"},
	} {
		s, err := StoreOf(v1alpha1.BackupStoreSpec{KeepDeleted: c.keep, Bandwidth: c.bandwidth})
		if err == nil && fmt.Sprint(s) != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, %v", c, s, err)
		}
	}
}
