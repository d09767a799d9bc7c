//go:build caskzfs

package main

import (
	"bytes"
	"errors"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// replayed runs the program with these arguments, up to its output.
func replayed(args ...string) (string, error) {
	flags, out := flag.NewFlagSet("", flag.ContinueOnError), new(strings.Builder)
	flags.SetOutput(io.Discard)
	o, err := parse(flags, args)
	if err == nil {
		err = o.replayExtent(out)
	}
	return out.String(), err
}

func TestReplayCommand(t *testing.T) {
	live, crashed := filepath.Join(t.TempDir(), "live"), filepath.Join(t.TempDir(), "a crashed one")
	if err := errors.Join(os.WriteFile(live, nil, 0o600), os.Truncate(live, 320<<20)); err != nil {
		t.Fatal(err)
	}
	s, err := dmu.Create(dmu.Options{Path: live, Size: 8 << 20})
	for seq := history.Seq(1); seq <= 3 && err == nil; seq++ {
		op := store.Op{Kind: store.Write, Seq: seq, Extent: block.Extent{Len: 512}, Data: bytes.Repeat([]byte{byte(seq)}, 512)}
		err = errors.Join(s.Apply([]store.Op{op}), s.Flush())
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := replayed("--replay", live); !errors.Is(err, store.ErrInUse) {
		t.Errorf("an extent that is in use: %v", err)
	}
	if err := errors.Join(exec.Command("cp", "--sparse=always", live, crashed).Run(), s.Close()); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if out, err := replayed("--replay", crashed); err != nil || !strings.Contains(out, "operations up to 3.") {
			t.Errorf("%q, %v", out, err)
		}
	}
	if _, err := replayed("--replay", crashed+"?"); !errors.Is(err, store.ErrNotFound) {
		t.Errorf("a file that is not there: %v", err)
	}
	if _, err := replayed("--accept-loss", "--volume=v", "--replica=r0", "--pool-dir=."); err == nil || !strings.Contains(err.Error(), "needs --replay") {
		t.Errorf("a replica that would accept losses: %v", err)
	}
}
