//go:build conformance

package migrate

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/local"
)

var migrations = flag.Int("migrations", 6, "number of live migrations; the target is killed during the second of every six")

// cask is built by make build.
const cask = "../../../bin/cask"

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

func TestLiveMigration(t *testing.T) {
	dir := t.TempDir()
	volume := filepath.Join(dir, "volume")
	run(t, "./boot.sh", dir)
	run(t, cask, "local", "up", "--dir", volume, "--size", "256Mi")
	t.Cleanup(func() { run(t, cask, "local", "down", "--dir", volume) })
	var devices []string
	for _, host := range []string{"a", "b"} {
		devices = append(devices, run(t, cask, "local", "attach", "--dir", volume, "--shared", host))
	}
	guest := &console{t: t}
	source := startQEMU(guest, dir, devices[0])
	p := guest.awaitRounds()
	for i := 1; i <= *migrations; i++ {
		uri, kills := "unix:"+filepath.Join(dir, fmt.Sprint("migration", i)), i%6 == 2
		destination := startQEMU(guest, dir, devices[i%2], "-incoming", "defer")
		destination.call("migrate-incoming", arguments{"uri": uri})
		source.call("migrate-set-parameters", arguments{"max-bandwidth": 1 << 20}) // so that it cannot end before the kill
		source.call("migrate", arguments{"uri": uri})
		source.awaitMigration("active")
		if kills {
			st, err := local.ReadState(volume)
			must(t, err)
			if st.PIDs.Target == 0 {
				t.Fatal("no target runs")
			}
			must(t, syscall.Kill(st.PIDs.Target, syscall.SIGKILL))
		}
		source.call("migrate-set-parameters", arguments{"max-bandwidth": 1 << 30})
		done := source.awaitMigration("completed")
		source.stop()
		source, p = destination, guest.awaitRounds()
		t.Logf("migration %d: target killed %t, downtime %d ms, longest round of the guest %v", i, kills, done.Downtime, p.longest.Round(time.Millisecond))
	}
	t.Logf("%d migrations, %d writes, %d wrong blocks", *migrations, p.writes, p.wrong)
	if p.wrong > 0 {
		t.Error("the guest has read wrong blocks")
	}
}
