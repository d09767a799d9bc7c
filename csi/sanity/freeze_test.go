//go:build linux

package sanity

import (
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/cask-storage/cask/csi/node"
)

// TestFreeze: writers wait while the file system is frozen. When the driver ends in the middle,
// the next one thaws it.
func TestFreeze(t *testing.T) {
	needHost(t)
	d := newDriver(t, nil, nil)
	for _, fs := range []string{"ext4", "xfs"} {
		v := newVolumeNamed(t, d, fs, "freeze-"+fs)
		v.up()
		o := d.options
		o.Frozen = t.TempDir()
		for _, crash := range []bool{false, true} {
			written := make(chan error, 1)
			var driver sync.WaitGroup
			driver.Go(func() {
				frozen := false
				err := node.New(o).WhileFrozen(t.Context(), v.id, func() {
					go func() { written <- os.WriteFile(filepath.Join(v.target, "f"), nil, 0o600) }()
					time.Sleep(100 * time.Millisecond)
					if frozen = len(written) == 0; frozen && crash {
						runtime.Goexit()
					}
				})
				if err != nil || !frozen {
					t.Errorf("%s is not frozen: %v", fs, err)
				}
			})
			if driver.Wait(); crash {
				start(t, node.New(o))
			}
			select {
			case <-written:
			case <-time.After(time.Minute):
				t.Errorf("%s stays frozen", fs)
				run(t, "fsfreeze", "-u", v.target)
			}
		}
		v.down()
	}
}
