//go:build caskzfs

package dmu_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/internal/sys/diskkey/diskkeytest"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// The open extent was moved aside, and another one has its name. The hourly check must not touch that.
func TestHeaderCheckLeavesOtherFileAlone(t *testing.T) {
	running, _ := createEncrypted(t)
	other, content := createEncrypted(t)
	s := open(t, running)
	must(t, os.Rename(running.Path, running.Path+".old"), os.Rename(other.Path, running.Path))
	t.Log("the check of the headers:", s.Rekey(running.Keys))
	must(t, os.Rename(running.Path, other.Path), os.Rename(running.Path+".old", running.Path), s.Close())
	s, err := dmu.Open(other)
	if err != nil {
		t.Fatalf("the other extent is destroyed: %v", err)
	}
	checkContent(t, s, content)
	must(t, s.Close())
}

// After a failed flush the page cache may have headers that the disk lacks, and a second flush succeeds.
func TestNoKeyChangeAfterFailedFlush(t *testing.T) {
	if runInChild(t) {
		return
	}
	o, _ := createEncrypted(t)
	s := open(t, o)
	keys := diskkeytest.Ring("b", "a")
	dmu.SetFaults(dmu.FaultFlushes)
	first := s.Rekey(keys)
	dmu.SetFaults(0)
	if first == nil {
		t.Fatal("the flush has not failed")
	}
	if err := s.Rekey(keys); err == nil {
		t.Errorf("the store reports key %s as stable, and its Close says: %v", s.KeyID(), s.Close())
	}
	exitChild(t)
}

// Each file that Cask takes as the key must also work in the steps of docs/encryption.md.
func TestDocumentedStepsTakeEachKeyFile(t *testing.T) {
	diskkeytest.RequireCryptsetup(t)
	o, _ := createEncrypted(t)
	page, err := os.ReadFile("../../../docs/encryption.md")
	must(t, err)
	steps := regexp.MustCompile("(?s)## Read an extent without Cask.*?```sh\n(.*?)cryptsetup ").FindSubmatch(page)[1]
	text := o.Keys[0].Text()
	for name, raw := range map[string]string{"line end": text + "\n", "space": text + " \n", "byte order mark": "\uFEFF" + text} {
		work := filepath.Join(t.TempDir(), "work")
		must(t, os.Mkdir(work, 0o700), os.Symlink(o.Path, work+"/extent"), os.WriteFile(work+".key", []byte(raw), 0o600))
		if ring, err := diskkey.Load(work + ".key"); err != nil || ring[0] != o.Keys[0] {
			t.Fatalf("%s: %v", name, err)
		}
		cmd := exec.Command("bash", "-ec", string(steps)+`cryptsetup open --test-passphrase --disable-locks --key-file - "$work.header"`)
		cmd.Env = append(os.Environ(), "work="+work, "key="+work+".key")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", name, err, out)
		}
	}
}
