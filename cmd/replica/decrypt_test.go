//go:build caskzfs

package main

import (
	"bytes"
	"crypto/rand"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cask-storage/cask/internal/pool/blockdev/blockdevtest"
	"github.com/cask-storage/cask/internal/sys/diskkey/diskkeytest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
	"github.com/cask-storage/cask/pkg/store/storetest"
)

var decryptionSteps = regexp.MustCompile("(?s)## Read an extent without Cask.*?```sh\n(.*?)```")

// TestDecryptionSteps follows docs/encryption.md with an extent that has crashed after a key change.
func TestDecryptionSteps(t *testing.T) {
	diskkeytest.RequireCryptsetup(t)
	dir, keys, content := t.TempDir(), diskkeytest.Ring("new", "old"), make([]byte, 1<<20)
	live, work, key := filepath.Join(dir, "live"), filepath.Join(dir, "work"), filepath.Join(dir, "disk.key")
	extent := filepath.Join(work, "extent")
	_, _ = rand.Read(content) // it never fails
	blockdevtest.Must(t, errors.Join(os.WriteFile(live, nil, 0o600), os.Truncate(live, 128<<20), os.Mkdir(work, 0o700),
		os.WriteFile(key, []byte(keys[0].Text()+"\r\n"), 0o600)))
	s, err := dmu.Create(dmu.Options{Path: live, Size: 1 << 20, Keys: keys[1:]})
	blockdevtest.Must(t, err)
	blockdevtest.Must(t, errors.Join(s.Apply([]store.Op{{Kind: store.Write, Seq: 1, Extent: block.Extent{Len: 1 << 20}, Data: content}}), s.Flush(),
		s.Rekey(keys), exec.Command("cp", "--sparse=always", live, extent).Run(), s.Close()))

	if _, err := replayed("--replay", extent); !errors.Is(err, store.ErrKey) || !strings.Contains(err.Error(), keys[0].ID()) {
		t.Errorf("without the key: %v", err)
	}
	if out, err := replayed("--replay", extent, "--disk-keys", key); err != nil || !strings.Contains(out, "cryptsetup") {
		t.Fatalf("%q, %v", out, err)
	}
	page, err := os.ReadFile("../../docs/encryption.md")
	blockdevtest.Must(t, err)
	steps := exec.Command("bash", "-ec", string(decryptionSteps.FindSubmatch(page)[1])+`zdb -e -p "$work" -bcc cask`)
	steps.Env = append(os.Environ(), "work="+work, "key="+key)
	if out, err := steps.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("No leaks")) {
		t.Fatalf("%v\n%s", err, out)
	}
	s, err = dmu.Open(dmu.Options{Path: extent})
	blockdevtest.Must(t, err)
	if s.KeyID() != "" || !bytes.Equal(storetest.Content(t, s), content) {
		t.Error("the decrypted extent has other content")
	}
	blockdevtest.Must(t, s.Close())
}

// The kubelet mounts an empty directory for a Secret that does not exist.
func TestNoPlainExtentWithoutKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "extent")
	blockdevtest.Must(t, errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 128<<20)))
	o, err := parse(flag.NewFlagSet("", flag.ContinueOnError), []string{"--volume=v", "--replica=r0", "--pool-dir=.", "--disk-keys=" + t.TempDir()})
	blockdevtest.Must(t, err)
	if _, err := o.create(path, 1<<20); !errors.Is(err, store.ErrKey) {
		t.Errorf("create: %v", err)
	}
	if _, err := o.open(path); !errors.Is(err, store.ErrNotFound) {
		t.Errorf("open: %v", err)
	}
}
