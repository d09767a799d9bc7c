//go:build e2e

package e2e

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

var groups = flag.Int("groups", 2, "how many groups TestGroups takes and restores without -short")

// fromGroup are new claims from the snapshots that a group has of the claims data and log.
func fromGroup(t *testing.T, ns, group, class string) (claims []pvc) {
	t.Helper()
	var members []string // CLAIM/SNAPSHOT
	template := `{range .items[?(@.status.volumeGroupSnapshotName=="` + group + `")]}{.spec.source.persistentVolumeClaimName}/{.metadata.name} {end}`
	awaitText(t, time.Minute, query{kind: "VolumeSnapshot", ns: ns}, template, func(text string) error {
		if members = strings.Fields(text); len(members) != 2 {
			return fmt.Errorf("group %s has the snapshots %v", group, members)
		}
		return nil
	})
	slices.Sort(members)
	for i, member := range members {
		claims = append(claims, pvc{name: fmt.Sprint(group, "-", i), class: class, source: fromSnapshot(path.Base(member))})
	}
	return claims
}

// TestGroups: PostgreSQL with data and log on two volumes recovers from each group that was
// taken under load. Nothing is frozen, and the data is synced all the time, so that it is ahead
// of the log if the snapshots are not of one instant.
func TestGroups(t *testing.T) {
	t.Parallel()
	count := *groups
	if testing.Short() {
		count = 1
	}
	ns := namespace(t)
	class(t, ns, nil)
	class(t, ns+"-copies", single)
	postgres := func(pod, script string) string {
		t.Helper()
		return kubectl(t, "-n", ns, "exec", pod, "--", "setpriv", "--reuid=5432", "--regid=5432", "--clear-groups", "env", "PGDATA=/data/db", "sh", "-ec", script)
	}
	const start = "pg_ctl -s -l /tmp/log -o '-c jit=off -c max_wal_size=64MB' start || cat /tmp/log >&2; "
	using(t, ns, "db", "", pvc{name: "data"}, pvc{name: "log"})
	sh(t, ns, "db", "chown postgres /data /log")
	postgres("db", "initdb -k -N -X /log/wal; sync -f /data /log; "+start+`pgbench -qi; echo checkpoint > /tmp/c
		pgbench -n -T 9999 -c 2 -R 100 >/dev/null 2>&1 & pgbench -n -T 9999 -R 10 -f /tmp/c >/dev/null 2>&1 &`)
	of := unfrozen(t)
	for n := range count {
		take(t, fmt.Sprintf(oneGroup, fmt.Sprint("g", n), ns, of))
	}
	deleteAndWait(t, thePod(ns, "db"))
	for n := range count {
		name := fmt.Sprint("g", n)
		using(t, ns, name, "", fromGroup(t, ns, name, ns+"-copies")...)
		got := postgres(name, "rm /data/db/postmaster.pid; "+start+`pg_amcheck --install-missing --heapallindexed -t 'pgbench_*' postgres; psql -Atc "select
			coalesce(sum(delta), 0) = all(select sum(abalance) from pgbench_accounts union select sum(tbalance) from pgbench_tellers union select sum(bbalance) from pgbench_branches),
			count(*) from pgbench_history"`)
		if t.Logf("%s: consistent, transactions: %s", name, got); !strings.HasPrefix(got, "t|") {
			t.Fail()
		}
		startDeletion(t, thePod(ns, name), theClaim(ns, name+"-0"), theClaim(ns, name+"-1"))
	}
}

// TestSnapshotFaults: a snapshot, a group and a clone are requested, and something fails at
// once. All are made in the end, and the application can write again.
func TestSnapshotFaults(t *testing.T) {
	long(t)
	ns := namespace(t)
	class(t, ns, nil)
	class(t, ns+"-copies", single)
	using(t, ns, "app", nodes(t)[0], pvc{name: "data"}, pvc{name: "log"})
	s := &storm{t: t, volume: volumeOf(t, ns)}
	for name, fault := range map[string]func(){
		"target": func() { s.signal("KILL", targetPattern(s.volume)) },
		"plugin": func() { s.signal("KILL", "[c]ask-csi node") },
		"node":   func() { lab(t, "node-kill", "2"); time.Sleep(5 * time.Second); lab(t, "node-up", "2") },
		"api":    func() { pauseAPI(t, 6*time.Second) },
	} {
		sh(t, ns, "app", "echo "+name+" | tee /data/f /log/f; sync -f /data /log")
		clone := pvc{name: name, class: ns + "-copies", source: "{kind: PersistentVolumeClaim, name: data}"}
		// The names differ because of a fault in the snapshot controller; see docs/snapshots.md.
		one, group := fmt.Sprintf(oneSnapshot, name+"-alone", ns, "cask"), fmt.Sprintf(oneGroup, name, ns, "cask")
		apply(t, clone.in(ns)+one+"\n---\n"+group)
		fault()
		take(t, one)
		take(t, group)
		using(t, ns, name, "", clone, fromGroup(t, ns, name, clone.class)[1])
		sh(t, ns, name, "grep "+name+" /data/f; cmp /data/f /log/f")
		sh(t, ns, "app", "touch /data/f /log/f")
		kubectl(t, "-n", ns, "delete", "pod/"+name, "pvc/"+name, "pvc/"+name+"-1")
	}
}

// process finds the one process of the lab with this command line.
func process(t *testing.T, pattern string) int {
	t.Helper()
	out, _ := exec.Command("pgrep", "-f", pattern).Output()
	pid, err := strconv.Atoi(strings.Join(slices.DeleteFunc(strings.Fields(string(out)), isInOtherLab), " "))
	if err != nil {
		t.Fatalf("the processes like %s are %q", pattern, out)
	}
	return pid
}

// isInOtherLab knows a pod by its cgroup, which begins with the name of its lab.
func isInOtherLab(pid string) bool {
	groups, _ := os.ReadFile("/proc/" + pid + "/cgroup")
	return strings.Contains(string(groups), "/kubepods") && !strings.Contains(string(groups), ":/"+path.Base(labDir)+"/")
}

func pauseAPI(t *testing.T, lasts time.Duration) {
	t.Helper()
	pid := process(t, "^[^ ]*kube-apiserver .*"+labDir)
	err := syscall.Kill(pid, syscall.SIGSTOP)
	time.Sleep(lasts)
	if err := errors.Join(err, syscall.Kill(pid, syscall.SIGCONT)); err != nil {
		t.Fatal(err)
	}
}
