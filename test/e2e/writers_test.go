//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

var manyWriters = pvc{name: "data", size: "16Mi", mode: "Block", access: "ReadWriteMany"}

// putBlock is a command that writes a word to one block of /dev/data, past the page cache.
func putBlock(block int, word string) string {
	return fmt.Sprintf("printf %%-4096s %s | dd of=/dev/data bs=4096 seek=%d iflag=fullblock oflag=direct conv=fsync status=none", word, block)
}

func wantBlock(t *testing.T, ns, name string, block int, want string) {
	t.Helper()
	if got := sh(t, ns, name, fmt.Sprintf("dd if=/dev/data bs=4096 skip=%d count=1 iflag=direct status=none", block)); got != want {
		t.Fatalf("pod %s reads %.40q in block %d, want %q", name, got, block, want)
	}
}

// awaitWriters waits until exactly these nodes are writers, and the target has confirmed them.
func awaitWriters(t *testing.T, within time.Duration, volume string, want ...string) {
	t.Helper()
	template := "{.spec.writers[*].node}|{.spec.writers[*].id}|{.status.target.writers[*]}"
	awaitText(t, within, theVolume(volume), template, func(text string) error {
		var lists [3][]string
		for i, part := range strings.SplitN(text, "|", len(lists)) {
			lists[i] = slices.Sorted(strings.FieldsSeq(part))
		}
		if !slices.Equal(lists[0], slices.Sorted(slices.Values(want))) || !slices.Equal(lists[1], lists[2]) {
			return fmt.Errorf("nodes, IDs and confirmed IDs are %q, want the nodes %q", lists, want)
		}
		return nil
	})
}

// TestWriters: pods on two nodes write to one block claim, and one goes on while the other leaves.
func TestWriters(t *testing.T) {
	t.Parallel()
	ns, all := namespace(t), nodes(t)
	class(t, ns, nil)
	createPodUsing(t, ns, "a", all[0], manyWriters)
	using(t, ns, "b", all[1], manyWriters)
	ready(t, ns, "a")
	volume := volumeOf(t, ns)
	awaitWriters(t, 30*time.Second, volume, all[0], all[1])
	for _, turn := range [][2]string{{"a", "b"}, {"b", "a"}} {
		sh(t, ns, turn[0], putBlock(0, "from-"+turn[0]))
		wantBlock(t, ns, turn[1], 0, "from-"+turn[0])
	}
	sh(t, ns, "a", putBlock(1, "last-of-a"))
	wait := startScript(t, ns, "b", "echo started; until [ -e /dev/shm/stop ]; do "+putBlock(2, "during")+"; sleep 0.1; done; "+putBlock(2, "after"))
	deleteAndWait(t, thePod(ns, "a"))
	awaitWriters(t, 60*time.Second, volume, all[1])
	sh(t, ns, "b", "touch /dev/shm/stop")
	must(t, wait())
	wantBlock(t, ns, "b", 1, "last-of-a")
	wantBlock(t, ns, "b", 2, "after")
}

// TestWriterNodeLost: one writer's node is cut off while it writes. The other writer goes on, and
// nothing of the lost one arrives when its node returns.
func TestWriterNodeLost(t *testing.T) {
	long(t)
	taken := databaseNode(t)
	ns, free := namespace(t), slices.DeleteFunc(nodes(t), func(n string) bool { return n == taken })
	lost, live := free[0], free[1]
	class(t, ns, nil)
	using(t, ns, "lost", lost, manyWriters)
	using(t, ns, "live", live, manyWriters)
	volume := volumeOf(t, ns)
	whole(t, volume, 200*time.Second)
	sh(t, ns, "lost", putBlock(1, "flushed")+"; "+putBlock(0, "old")+"; (while :; do "+putBlock(0, "old")+" || sleep 1; done) >/dev/null 2>&1 &")
	wait := startScript(t, ns, "live", "echo started; until [ -e /dev/shm/stop ]; do "+putBlock(2, "during")+"; sleep 0.1; done")

	lab(t, "node-partition", number(lost))
	t.Cleanup(func() { lab(t, "revive") })
	startDeletion(t, thePod(ns, "lost")) // it has no controller, so it would stay otherwise
	awaitWriters(t, 4*time.Minute, volume, live)
	sh(t, ns, "live", putBlock(0, "new"))

	lab(t, "node-heal", number(lost))
	awaitCondition(t, 2*time.Minute, query{kind: "Node", name: lost}, "Ready")
	using(t, ns, "again", lost, manyWriters)
	awaitWriters(t, 30*time.Second, volume, lost, live)
	for _, name := range []string{"live", "again"} {
		wantBlock(t, ns, name, 0, "new")
		wantBlock(t, ns, name, 1, "flushed")
	}
	sh(t, ns, "live", "touch /dev/shm/stop")
	must(t, wait())
}
