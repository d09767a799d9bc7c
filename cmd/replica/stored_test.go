//go:build caskzfs

package main

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/app/replicad"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replica"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// opened is a Backing that gives away what it has opened.
type opened struct {
	replica.Backing
	s store.Store
}

func (o *opened) Open() (s store.Store, err error) {
	o.s, err = o.Backing.Open()
	return o.s, err
}

// TestStoredVolumes: volumes of v0.1.0 (05856d3) and v0.2.0 (0b05a40) open, whole.
func TestStoredVolumes(t *testing.T) {
	for _, v := range []struct {
		archive  string
		replicas int
		mark     history.Seq
		flags    uint8
		content  string // SHA-256
	}{
		{"local-05856d3-stopped", 3, 81, 0, "516e2f0989847d87c5887c199f9b1b4db7fb8d96aca81bc1bfa104a3818def48"},
		{"local-05856d3-killed", 3, 57, replication.FlagSuspect, "7546bd4b6ce6f1a5b2970003a43deeb0c088a11199f35308d22cd05ffb3dd045"},
		{"local-0b05a40-stopped", 1, 682, 0, "96a6be655ce33ae1017deff68da60a4d321bb8e95f5dc86b1a0843035e1d6907"},
		{"local-0b05a40-killed", 1, 622, replication.FlagSuspect, "d25161980b87b9c59ca2e524d40761555e748fb8787e48aaf8c9bc06026e84b4"},
	} {
		dir := t.TempDir()
		archive := filepath.Join("..", "..", "pkg", "replica", "testdata", v.archive+".tar.gz")
		if out, err := exec.Command("tar", "-xzf", archive, "-C", dir).CombinedOutput(); err != nil {
			t.Fatalf("unpack %s: %v: %s", archive, err, out)
		}
		for i := range v.replicas {
			id := replica.Identity{Volume: "local", Replica: fmt.Sprintf("r%d", i)}
			t.Run(v.archive+"/"+id.Replica, func(t *testing.T) {
				o := options{Config: replicad.Config{Identity: id, PoolDir: filepath.Join(dir, "fx", id.Replica), Log: slog.New(slog.DiscardHandler)}}
				o.OpenStore = o.open
				c, err := o.Core(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				b := &opened{Backing: c.Backing}
				c.Backing = b
				core := replica.Open(c)
				m := core.Describe()
				if err := core.Err(); err != nil || replication.Membership(m.Kind) != replication.Member || m.Seq != v.mark || m.Flags != v.flags|replication.FlagDescribes {
					t.Fatalf("it opens as %v, flags %d, want a member with seq=%d, flags %d: %v", core, m.Flags, v.mark, v.flags, err)
				}
				if got := digest(t, b.s); got != v.content {
					t.Errorf("the content has the digest %s, want %s", got, v.content)
				}
				scrubClean(t, b.s.(store.Scrubber))
				if err := core.Close(); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

// digest reads all of the content.
func digest(t *testing.T, s store.Store) string {
	t.Helper()
	sum, p := sha256.New(), make([]byte, 1<<20)
	for off := uint64(0); off < s.Info().Size; off += uint64(len(p)) {
		if err := s.ReadAt(p, off); err != nil {
			t.Fatal(err)
		}
		sum.Write(p)
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// scrubClean has the store verify all its blocks for the first time.
func scrubClean(t *testing.T, s store.Scrubber) {
	t.Helper()
	if err := s.BeginScrub(); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		st, err := s.Scrubbing()
		if err != nil || time.Now().After(deadline) {
			t.Fatalf("the scrub has not ended: %+v, %v", st, err)
		}
		if st.Ended.IsZero() {
			continue
		}
		if es, others, err := s.Rotten(); err != nil || st.Errors > 0 || len(es) > 0 || others > 0 {
			t.Errorf("the scrub found %d errors: %v, %d others, %v", st.Errors, es, others, err)
		}
		return
	}
}
