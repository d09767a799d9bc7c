//go:build linux

package probe

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cask-storage/cask/internal/rules/findings"
	"github.com/cask-storage/cask/internal/rules/preflight"
	"github.com/cask-storage/cask/pkg/ioc"
)

func openPool(t *testing.T, dir, pool, node string) error {
	engine, err := ioc.OpenFile(t.Context(), ioc.FileConfig{Dir: dir, Pool: pool, Node: node, FirstUse: true})
	if err != nil {
		return err
	}
	return engine.Close()
}

// Preflight must object to a directory exactly if the IO container refuses it.
func TestContentOfAPlannedPool(t *testing.T) {
	proc := t.TempDir()
	must(t, os.Symlink("/proc/self", filepath.Join(proc, "1")))
	for _, c := range []struct {
		name    string
		prepare func(dir string) error
		want    findings.Severity
	}{
		{"empty", func(string) error { return nil }, findings.OK},
		{"new file system", func(dir string) error { return os.Mkdir(dir+"/lost+found", 0o700) }, findings.OK},
		{"other data", func(dir string) error { return os.Mkdir(dir+"/photos", 0o700) }, findings.Error},
		{"damaged marker", func(dir string) error { return os.WriteFile(dir+"/cask-pool.json", []byte("{"), 0o600) }, findings.Error},
		{"earlier installation", func(dir string) error { return openPool(t, dir, "default", "n0") }, findings.OK},
		{"other pool", func(dir string) error { return openPool(t, dir, "fast", "n0") }, findings.Warning},
		{"cloned machine", func(dir string) error { return openPool(t, dir, "default", "n1") }, findings.Error},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			must(t, c.prepare(dir))
			facts, err := Run(Options{Proc: proc, Directories: []string{dir}})
			must(t, err)
			var set findings.Set
			preflight.Check(&preflight.State{Settings: preflight.Settings{PoolDirectory: dir}, Nodes: []preflight.Node{{Name: "n0", Ready: true, Facts: facts}}}, &set)
			found := slices.DeleteFunc(set.Sorted(), func(f findings.Finding) bool { return f.Check != "PoolNotEmpty" })
			if err := openPool(t, dir, "default", "n0"); findings.Worst(found) != c.want || (err == nil) != (c.want == findings.OK) {
				t.Errorf("want %s; preflight finds %v, and the IO container says %v", c.want, found, err)
			}
		})
	}
}
