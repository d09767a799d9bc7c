//go:build e2e

package e2e

import (
	"flag"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var shareRounds = flag.Int("share-rounds", 0, "how often TestShareCosts compares a share with an ordinary claim; 0 skips it")

// TestShareCosts runs the same jobs in turns on a share, and on an ordinary XFS claim of the same class.
func TestShareCosts(t *testing.T) {
	if *shareRounds == 0 {
		t.Skip("measurement: make measure-shares runs it with -share-rounds")
	}
	ns := namespace(t)
	class(t, ns, map[string]string{"csi.storage.k8s.io/fstype": "xfs"})
	using(t, ns, "app", nodes(t)[0], pvc{name: "data", access: "ReadWriteMany", size: "1Gi"}, pvc{name: "direct", size: "1Gi"})
	v := volumeOf(t, ns)
	whole(t, v, 200*time.Second)
	logMemory(t, v, "at its start")
	sh(t, ns, "app", "head -c 48M /dev/urandom >/dev/shm/random")
	for _, job := range []struct{ name, before, script string }{
		{"write 96 MiB and fsync", "rm -f large", "cat /dev/shm/random /dev/shm/random | dd of=large bs=1M iflag=fullblock conv=fsync status=none"},
		{"read 96 MiB past all page caches", "", "dd if=large of=/dev/null bs=1M status=none"},
		{"create 300 files and sync", "rm -rf small; mkdir small", "for i in $(seq 300); do echo $i >small/$i; done; sync -f ."},
		{"create 300 files with fsync", "rm -rf small; mkdir small", `perl -MIO::Handle -e 'for (1..300) { open F, ">small/$_"; print F $_; F->flush; F->sync; close F }'`},
	} {
		var ratios []float64
		for range *shareRounds {
			shared, direct := timeJob(t, ns, "/data", job.before, job.script), timeJob(t, ns, "/log", job.before, job.script)
			ratios = append(ratios, direct/shared)
		}
		slices.Sort(ratios)
		t.Logf("%s: the share has %.2f of the speed (median; %.2f to %.2f)", job.name, ratios[len(ratios)/2], ratios[0], ratios[len(ratios)-1])
	}
	logMemory(t, v, "after these jobs")
	sh(t, ns, "app", "mkdir /data/many; for i in $(seq 3000); do : >/data/many/$i; done")
	logMemory(t, v, "after 3,000 more files")
}

// timeJob first drops the cached pages of the file large. The lab's nodes share one kernel, so that
// includes those of the share's pod.
func timeJob(t *testing.T, ns, dir, before, script string) float64 {
	sh(t, ns, "app", "cd "+dir+"\n"+before+"\nsync -f .")
	const forget = `for f in /proc/[0-9]*/root/share/data/large; do [ ! -e "$f" ] || dd if="$f" iflag=nocache count=0 status=none; done`
	must(t, exec.Command("sh", "-c", forget).Run())
	return float64(number64(t, sh(t, ns, "app", "cd "+dir+"; [ ! -e large ] || dd if=large iflag=nocache count=0 status=none; t=$(date +%s%N); "+script+"; echo $(($(date +%s%N) - t))")))
}

func logMemory(t *testing.T, volume, when string) {
	gate := strconv.Itoa(process(t, gatePattern(volume)))
	server, err := exec.Command("pgrep", "-P", gate).Output()
	must(t, err)
	mib := func(pids ...string) float64 { return sumProcFiles(t, pids, "status", `VmRSS:\s+(\d+)`) / 1024 }
	t.Logf("resident memory %s: gate %.0f MiB, Ganesha %.0f MiB, the client's attach process %.0f MiB", when,
		mib(gate), mib(strings.Fields(string(server))...), mib(strconv.Itoa(process(t, "[c]ask-csi.*/attach/"+volume+"( |$)"))))
}
