//go:build linux

package probe

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/cask-storage/cask/internal/rules/preflight"
)

const markerName = "cask-pool.json"

// harmlessNames may be in a directory before its first use, as in pkg/ioc.
var harmlessNames = []string{"lost+found", "ioc.sock", "ioc.sock.tmp", "." + markerName + ".tmp"}

// readContent notes whose pool a directory is, or else the name of something that it contains.
// Its path is resolved, and it exists.
func (p process) readContent(path string, into *preflight.Directory) error {
	var marker struct{ Pool, Node string }
	if json.Unmarshal([]byte(p.readFile(filepath.Join(path, markerName))), &marker) == nil && marker.Pool != "" {
		into.MarkedPool, into.MarkedNode = marker.Pool, marker.Node
		return nil
	}
	dir, err := os.Open(filepath.Join(p.entry("root"), path))
	if err != nil {
		return err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(len(harmlessNames) + 1)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(harmlessNames, name) }); len(names) > 0 {
		into.Contains = slices.Min(names)
	}
	return nil
}
