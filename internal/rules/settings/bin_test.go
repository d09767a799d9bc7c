package settings

import (
	"strings"
	"testing"
	"time"
)

func TestKeepDeleted(t *testing.T) {
	for text, want := range map[string]time.Duration{"24h": 24 * time.Hour, " 7 Days\r\n": 7 * day, "1d12h": 36 * time.Hour, "1s": time.Second, "0": 0, "0d": 0, "OFF": 0} {
		s, _, err := Parse(map[string]string{"keepDeleted": "1h"}, map[string]string{"keepDeleted": text})
		if err != nil || (s.KeepDeleted == nil) != (want == 0) || want != 0 && s.KeepDeleted.Duration != want {
			t.Errorf("%q gives %v, %v; want %v", text, s.KeepDeleted, err, want)
		}
	}
	for _, text := range []string{"", "7", "never", "true", "-1h", "500ms", "366d", "1w"} {
		if _, _, err := Parse(map[string]string{"keepDeleted": text}, nil); err == nil || !strings.Contains(err.Error(), "such as 24h or 7d") {
			t.Errorf("%q: %v", text, err)
		}
	}
	if s, _, _ := Parse(nil, nil); s.KeepDeleted != nil {
		t.Errorf("a class that does not name it keeps deleted volumes for %v", s.KeepDeleted)
	}
}
