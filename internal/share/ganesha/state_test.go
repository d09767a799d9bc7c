//go:build linux

package ganesha

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

// The real Ganesha reads these records in test/share. Here the write of a mark fails, as on a full share.
func TestKeepUnreclaimedAfterFailedWrite(t *testing.T) {
	s := &Server{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	const client = "127.0.0.1-(4:node)"
	current := filepath.Join(s.stateDir(), currentRecords)
	must(t, os.MkdirAll(filepath.Join(s.stateDir(), oldRecords, client), 0o700))
	must(t, os.WriteFile(current, nil, 0o600))
	must(t, s.keepUnreclaimed())

	must(t, os.Remove(current))
	must(t, s.keepUnreclaimed())
	if _, err := os.Stat(record{current, client}.markPath()); err != nil {
		t.Errorf("the client cannot reclaim at the next start: %v", err)
	}
	if old := s.listRecords(oldRecords); len(old) > 0 {
		t.Errorf("old records stay: %v", old)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
