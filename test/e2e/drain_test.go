//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// drain empties a node of a volume's pods; what else is there is left alone.
func drain(t *testing.T, node, v string, within time.Duration) error {
	t.Helper()
	return drainSelected(t, node, "cask.storage/volume="+v, within)
}

func drainSelected(t *testing.T, node, selector string, within time.Duration, flags ...string) error {
	t.Helper()
	t.Cleanup(func() { _, _ = try("", "uncordon", node) })
	start := time.Now()
	_, err := try("", append([]string{"drain", node, "--ignore-daemonsets", "--delete-emptydir-data",
		"--pod-selector=" + selector, "--timeout=" + within.String()}, flags...)...)
	t.Logf("drain of %s: %v after %v", node, err, time.Since(start).Round(time.Second))
	return err
}

// nodesOf are those of a volume's replicas that stay.
func nodesOf(t *testing.T, v string) []string {
	t.Helper()
	var staying []string
	for _, r := range strings.Fields(getField(t, theVolume(v), "{range .status.replicas[*]}{.node},{.leaving} {end}")) {
		if node, leaving, _ := strings.Cut(r, ","); leaving == "" {
			staying = append(staying, node)
		}
	}
	return staying
}

// writer has a pod write a line and sync it every 100 ms, until the file stop is
// there. What it returns waits for the end and gives the longest pause.
func writer(t *testing.T, ns, pod string) (end func() time.Duration) {
	t.Helper()
	wait := startScript(t, ns, pod, "write() { date +%s%3N >>/data/log; sync /data/log; }; "+
		"write; echo started; until [ -e /data/stop ]; do sleep 0.1; write; done")
	return func() time.Duration {
		t.Helper()
		sh(t, ns, pod, "touch /data/stop")
		if err := wait(); err != nil {
			t.Fatalf("the application had errors: %v", err)
		}
		longest := sh(t, ns, pod, "awk 'NR > 1 && $1 - last > most { most = $1 - last } { last = $1 } END { print most + 0 }' /data/log")
		pause, err := time.ParseDuration(longest + "ms")
		if err != nil {
			t.Fatal(err)
		}
		return pause
	}
}

// used makes a volume, and a pod that has it on a node without its first replica.
func used(t *testing.T, replicas string) (ns, v, drained string) {
	t.Helper()
	ns = namespace(t)
	class(t, ns, map[string]string{"replicas": replicas})
	claim(t, ns, ns, "256Mi", "Filesystem")
	v = awaitBound(t, ns)
	healthy(t, v)
	drained = nodesOf(t, v)[0]
	other := slices.DeleteFunc(nodes(t), func(n string) bool { return n == drained })[0]
	pod(t, ns, "app", other, "Filesystem")
	ready(t, ns, "app")
	return ns, v, drained
}

// TestDrainInUse drains a node of a replica while an application on another node
// writes: the drain ends, the application sees no error and no long pause, and the
// volume has all its replicas again, none of them copied back.
func TestDrainInUse(t *testing.T) {
	for _, replicas := range []string{"1", "2", "3"} {
		t.Run(replicas, func(t *testing.T) {
			if replicas != "1" { // the only replica has to move
				long(t)
			}
			ns, v, node := used(t, replicas)
			end := writer(t, ns, "app")
			if err := drain(t, node, v, 150*time.Second); err != nil {
				t.Errorf("%v\n%s", err, kubectl(t, "get", "volume", v, "-o", "yaml"))
			}
			after := nodesOf(t, v)
			if pause := end(); pause > 10*time.Second {
				t.Errorf("I/O paused for %v", pause)
			}
			kubectl(t, "uncordon", node)
			status(t, 100*time.Second, v, "{.status.state}{.status.inSync}", fmt.Sprintf("Healthy%[1]s/%[1]s", replicas))
			if now := nodesOf(t, v); !slices.Equal(now, after) {
				t.Errorf("replicas on %v, on %v after the drain", now, after)
			}
		})
	}
}

// TestDrainIdle drains the only replica of a volume that nothing uses. The replica moves
// before the drain ends, and a pod reads the data while the node is still away.
// The node's guard must hold the drain alone, as it does for a replica without a pod.
func TestDrainIdle(t *testing.T) {
	long(t)
	t.Run("replica", func(t *testing.T) { drainIdle(t, func(v string) string { return "cask.storage/volume=" + v }) })
	t.Run("guard", func(t *testing.T) { drainIdle(t, func(string) string { return "cask.storage/role=drain-guard" }) })
}

func drainIdle(t *testing.T, selectPods func(volume string) string) {
	ns, v, node := used(t, "1")
	sh(t, ns, "app", "echo kept >/data/file; sync")
	deleteAndWait(t, thePod(ns, "app"))
	status(t, 100*time.Second, v, "{.spec.attachment.node}{.status.target.attachment}", "")
	if err := drainSelected(t, node, selectPods(v), 120*time.Second); err != nil {
		t.Fatal(err)
	}
	if voters := getField(t, theVolume(v), "{.status.voters[*]}"); voters != "r1" {
		t.Errorf("the drain has ended, and the voters are %q, want r1", voters)
	}
	other := slices.DeleteFunc(nodes(t), func(n string) bool { return n == node })[0]
	pod(t, ns, "app", other, "Filesystem")
	ready(t, ns, "app")
	if got := sh(t, ns, "app", "cat /data/file"); got != "kept" {
		t.Errorf("read %q", got)
	}
	eventually(t, 100*time.Second, func() error {
		if now := nodesOf(t, v); slices.Contains(now, node) {
			return fmt.Errorf("replicas on %v", now)
		}
		return nil
	})
}

// TestDrainWithoutRoom: of three replicas on three nodes two cannot go. Status says
// what to do, and after that I/O waits until a node is back, without an error.
func TestDrainWithoutRoom(t *testing.T) {
	long(t)
	if n := len(nodes(t)); n != 3 {
		t.Fatalf("this test needs 3 nodes, the lab has %d", n)
	}
	ns, v, first := used(t, "3")
	second := getField(t, thePod(ns, "app"), "{.spec.nodeName}")
	second = slices.DeleteFunc(nodes(t), func(n string) bool { return n == first || n == second })[0]
	end := writer(t, ns, "app")
	if err := drain(t, first, v, 60*time.Second); err != nil {
		t.Fatal(err)
	}
	if err := drain(t, second, v, 30*time.Second); err == nil {
		t.Fatal("the second of three replicas was evicted")
	}
	command := "kubectl annotate volume " + v + " --overwrite cask.storage/allow-pause=" + second
	awaitWords(t, 30*time.Second, theVolume(v), `{.status.conditions[?(@.type=="Drainable")]}`, "NoRoom", command)
	kubectl(t, strings.Fields(command)[1:]...)
	if err := drain(t, second, v, 60*time.Second); err != nil {
		t.Fatal(err)
	}
	kubectl(t, "uncordon", second)
	status(t, 100*time.Second, v, "{.status.state}", "Degraded")
	end()
	kubectl(t, "uncordon", first)
	healthy(t, v)
}

// TestDrainDatabase drains all of the node that the example database is on, the way
// an administrator does.
func TestDrainDatabase(t *testing.T) {
	long(t)
	awaitGone(t, deletion, query{kind: "Namespace", labels: testLabel}) // the pods of earlier tests would stop the drain
	load(t)
	node := databaseNode(t)
	t.Cleanup(func() { _, _ = try("", "uncordon", node) })
	kubectl(t, "drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=250s")
	moved(t, node)
	nothingLost(t)
	kubectl(t, "uncordon", node)
	healthy(t, databaseVolume(t))
	nothingLost(t)
}
