package ioc_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cask-storage/cask/pkg/ioc"
)

type emptyZvols struct{}

func (emptyZvols) Used(string) uint64 { return 0 }

// With the other engine, each extent would look blank.
func TestDirectoryKeepsItsEngine(t *testing.T) {
	for version, engines := range map[string][2]ioc.Zvols{`"version":1`: {nil, emptyZvols{}}, `"version":2`: {emptyZvols{}, nil}} {
		dir := t.TempDir()
		open := func(z ioc.Zvols) error {
			e, err := ioc.OpenFile(t.Context(), ioc.FileConfig{Dir: dir, Pool: "p", Node: "n", FirstUse: true, Zvols: z})
			if err != nil {
				return err
			}
			return e.Close()
		}
		if err := errors.Join(open(engines[0]), open(engines[0])); err != nil {
			t.Fatal(err)
		}
		if err := open(engines[1]); !errors.Is(err, ioc.ErrForeign) {
			t.Errorf("%s with the other engine: %v", version, err)
		}
		if marker, _ := os.ReadFile(filepath.Join(dir, "cask-pool.json")); !strings.Contains(string(marker), version) {
			t.Errorf("marker %s, want %s", marker, version)
		}
	}
}
