//go:build conformance

package zvols

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/zvol"
)

const mib = 1 << 20

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openEngine(t *testing.T) (*Engine, string) {
	dir := os.Getenv("CASK_ZVOL_DIR")
	if dir == "" {
		t.Skip("CASK_ZVOL_DIR is not set: make vm-zvol")
	}
	e, err := Open(t.Context(), ioc.FileConfig{Dir: dir, Pool: "p", Node: "n", FirstUse: true, Limits: ioc.DefaultLimits}, zvol.Node{Root: "/proc/1/root"})
	must(t, err)
	t.Cleanup(func() { must(t, e.Close()) })
	return e, dir
}

func createVolume(t *testing.T, e *Engine, name string) (*zvol.Store, zvol.Access) {
	t.Helper()
	_, err := e.Create(t.Context(), name, store.ExtentSize(64*mib))
	must(t, err)
	a := zvol.Access{Connect: func(ctx context.Context) (*os.File, error) {
		_, socket, err := e.Handle(ctx, name)
		return socket, err
	}}
	s, err := a.Create(t.Context(), zvol.Options{Dataset: name, Size: 64 * mib})
	must(t, err)
	return s, a
}

func TestKernelLifeOfAnExtent(t *testing.T) {
	ctx := t.Context()
	e, _ := openEngine(t)
	status := func() ioc.Status {
		must(t, exec.CommandContext(ctx, "zpool", "sync").Run())
		_, err := e.List(ctx)
		must(t, err)
		st, err := e.Status(ctx)
		must(t, err)
		return st
	}
	near := func(a, b uint64) bool { return max(a, b)-min(a, b) < 8*mib }
	empty := status()
	s, a := createVolume(t, e, "v-r0")
	data := make([]byte, mib)
	_, _ = rand.Read(data)
	for i := range uint64(32) {
		must(t, s.Apply([]store.Op{{Kind: store.Write, Seq: s.Info().Mark + 1, Extent: block.Extent{Off: i * mib, Len: mib}, Data: data}}))
	}
	must(t, s.Apply([]store.Op{{Kind: store.Snapshot, Seq: 40, Name: "a"}}))
	if st := status(); !near(st.Capacity, empty.Capacity) || !near(st.Available+store.ExtentSize(64*mib), empty.Available) || st.Allocated < 32*mib {
		t.Errorf("with data %+v, without %+v", st, empty)
	}
	if r, err := s.Report(); err != nil || !near(r.Data, 32*mib) {
		t.Errorf("report %+v, %v", r, err)
	}
	look := func(v store.View) error {
		got := make([]byte, mib)
		if err := v.ReadAt(got, 0); err != nil || !bytes.Equal(got, data) || v.Mark != 40 || len(v.Snapshots) != 1 {
			t.Errorf("mark %d, snapshots %v, %v", v.Mark, v.Snapshots, err)
		}
		return nil
	}
	if err := a.Inspect(ctx, zvol.Options{}, look); !errors.Is(err, store.ErrInUse) {
		t.Errorf("inspection while it is open: %v", err)
	}
	must(t, s.Close())
	must(t, a.Inspect(ctx, zvol.Options{}, look))
	must(t, e.Delete(ctx, "v-r0"))
	if left, err := e.refresh(); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
	if err := e.Delete(ctx, "v-r0"); !errors.Is(err, ioc.ErrNotFound) {
		t.Errorf("second deletion: %v", err)
	}
}

func TestKernelDataWithoutRecordIsKept(t *testing.T) {
	ctx := t.Context()
	e, dir := openEngine(t)
	s, _ := createVolume(t, e, "w-r0")
	must(t, s.Close())
	must(t, exec.CommandContext(ctx, "zfs", "create", "-o", "canmount=off", e.parent+"/users-own").Run())
	for _, file := range []string{"w-r0.json", "w-r0.img"} {
		must(t, os.Remove(filepath.Join(dir, "extents", file)))
	}
	if all, err := e.List(ctx); err != nil || len(all) != 1 || all[0].Fault != ioc.CodeDamaged {
		t.Errorf("list: %+v, %v", all, err)
	}
	if _, err := e.Create(ctx, "w-r0", 1<<30); !errors.Is(err, ioc.ErrExists) {
		t.Errorf("create over it: %v", err)
	}
	_, _ = e.Delete(ctx, "w-r0"), e.Delete(ctx, "users-own")
	out, err := exec.CommandContext(ctx, "zfs", "list", "-r", e.parent).Output()
	if err != nil || bytes.Contains(out, []byte("w-r0")) || !bytes.Contains(out, []byte("users-own")) {
		t.Errorf("after both deletions: %s%v", out, err)
	}
}
