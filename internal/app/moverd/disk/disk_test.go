package disk

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRefusals(t *testing.T) {
	device := filepath.Join(t.TempDir(), "device")
	if err := os.WriteFile(device, make([]byte, 512), 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"": "usage", "erase DEVICE 512": "usage", "send DEVICE 1k": "not a number", "receive DEVICE -1": "not a number",
		"receive DEVICE 1024": "has 512 bytes", "receive DEVICE 512": "ended early", "receive DEVICE-missing 512": "no such file",
	} {
		err := Run(t.Context(), strings.Fields(strings.ReplaceAll(args, "DEVICE", device)), strings.NewReader(""), io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", args, err, want)
		}
	}
}

func TestIdleOutlastsATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		idle(t.Context(), func() bool { return time.Since(start) <= time.Hour })
		if took := time.Since(start); took != time.Hour+maxIdle {
			t.Errorf("it ends after %v", took)
		}
	})
}
