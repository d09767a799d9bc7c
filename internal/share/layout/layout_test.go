//go:build linux

package layout

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func newRoot(t *testing.T, mark string, files ...string) string {
	root := t.TempDir()
	if err := unix.Setxattr(root, "trusted.probe", nil, 0); err != nil {
		t.Skip("needs root, and extended attributes:", err)
	}
	for _, name := range files {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(filepath.Base(name)), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if mark != "" {
		if err := unix.Setxattr(root, attribute, []byte(mark), 0); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestNoFileIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		mark       string
		have, want []string
	}{
		"an ordinary volume":      {"", []string{"a", "data/b", "state/c"}, []string{"a", "data/b", "state/c"}},
		"files with Cask's names": {"", []string{".cask-share/data/a", ".cask-share1"}, []string{".cask-share/data/a", ".cask-share1"}},
		"a crash after the mark":  {"1 moving .cask-share", []string{"a"}, []string{"a"}},
		"a crash between moves":   {"1 moving .cask-share", []string{"a", ".cask-share/data/b"}, []string{"a", "b"}},
		"version 1":               {"1 ready .cask-share", []string{".cask-share/data/a", ".cask-share/state/generation"}, []string{"a"}},
	} {
		root := newRoot(t, c.mark, c.have...)
		dir, err := Prepare(root)
		files, errFiles := Files(root)
		if err != nil || errFiles != nil || files != filepath.Join(dir, DataDir) || !IsPublished(files[len(root):]) || !IsPublished(dir[len(root):]) {
			t.Fatalf("%s: %s, %v; %s, %v", name, dir, err, files, errFiles)
		}
		for _, file := range c.want {
			if text, err := os.ReadFile(filepath.Join(files, file)); string(text) != filepath.Base(file) {
				t.Errorf("%s: %s has %q, %v", name, file, text, err)
			}
		}
	}
}

func TestOrdinaryVolumeIsLeftAlone(t *testing.T) {
	root := newRoot(t, "", ".cask-share/data/a")
	if files, err := Files(root); files != root || err != nil {
		t.Errorf("%s, %v", files, err)
	}
}

func TestUnknownLayoutsAreRefused(t *testing.T) {
	for _, mark := range []string{"2 ready .cask-share", "1 ready ../etc", "1 ready .cask-share", "1 moving .cask-share"} {
		root, elsewhere := newRoot(t, mark, "a"), newRoot(t, "", "data/a", "state/a")
		if err := os.Symlink(elsewhere, filepath.Join(root, baseName)); err != nil {
			t.Fatal(err)
		}
		if files, err := Files(root); !errors.Is(err, ErrUnknown) {
			t.Errorf("%q: %s, %v", mark, files, err)
		}
	}
}
