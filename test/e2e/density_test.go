//go:build e2e

package e2e

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var (
	attachedCount = flag.Int("attached", 0, "how many attached volumes TestDensity makes, at least 20; 0 skips it")
	sleepingCount = flag.Int("sleeping", 0, "how many sleeping volumes TestDensity makes")
)

// TestDensity measures what many volumes cost; see docs/scale.md.
func TestDensity(t *testing.T) {
	if *attachedCount == 0 {
		t.Skip("measurement: make measure-density runs it with -attached")
	}
	ns := namespace(t)
	mergePatch(t, thePool("default"), `{"spec":{"overcommitPercent":10000}}`)
	t.Cleanup(func() { mergePatch(t, thePool("default"), `{"spec":{"overcommitPercent":100}}`) })
	class(t, ns, nil)
	class(t, ns+"-brief", map[string]string{"sleepAfter": "10s"})

	measureWaking(t, ns)
	t.Logf("20 claims at once are healthy after %v", timed(func() { addClaims(t, ns, ns, "used", 20, "Healthy") }))
	t.Logf("%d volumes are attached after %v more", *attachedCount, timed(func() { attachMany(t, ns) }))
	measureRest(t, ns)
	t.Logf("%d claims at once are asleep after %v", *sleepingCount, timed(func() { addClaims(t, ns, ns+"-brief", "unused", *sleepingCount, "Asleep") }))
	measureRest(t, ns)
	t.Logf("all are deleted after %v", timed(func() {
		startDeletion(t, query{kind: "Namespace", name: ns})
		awaitVolumes(t, ns+"/", "", 0)
	}))
}

// TestBusyNode measures commits while applications keep all CPUs busy; see docs/scale.md.
func TestBusyNode(t *testing.T) {
	if *attachedCount == 0 {
		t.Skip("measurement: make measure-density runs it with -attached")
	}
	ns := namespace(t)
	class(t, ns, nil)
	apply(t, "{apiVersion: v1, kind: LimitRange, metadata: {name: cpu, namespace: "+ns+"}, spec: {limits: [{type: Container, defaultRequest: {cpu: 500m}}]}}")
	using(t, ns, "app", nodes(t)[0], pvc{name: "data"})
	v := volumeOf(t, ns)
	for _, node := range nodes(t) {
		apply(t, fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: %s}, spec: {nodeName: %[1]q, terminationGracePeriodSeconds: 0, containers: [{name: c, "+
			"image: %[3]q, imagePullPolicy: IfNotPresent, command: [sh, -c, 'yes >/dev/null & yes >/dev/null']}]}}", node, ns, image))
		ready(t, ns, node)
	}
	commit := func() string {
		return sh(t, ns, "app", "rm -f /data/log; timeout 20 dd if=/dev/zero of=/data/log bs=4k oflag=dsync || true; echo $(($(stat -c %s /data/log) / 4096 / 20))")
	}
	commit()
	const requests = "{.items[*].status.containerStatuses[*].resources.requests.cpu}"
	awaitField(t, time.Minute, volumePods(v), requests, "50m 50m 50m 50m")
	t.Logf("with 50m: %s, %s commits a second", commit(), commit())

	operator := query{kind: "Deployment", ns: "cask-system", name: "cask-operator"}
	count := getField(t, operator, "{.spec.replicas}")
	mergePatch(t, operator, `{"spec":{"replicas":0}}`) // it would raise the requests again
	defer mergePatch(t, operator, `{"spec":{"replicas":`+count+`}}`)
	awaitGone(t, time.Minute, query{kind: "Pod", ns: "cask-system", labels: "app.kubernetes.io/component=cask-operator"})
	for name := range strings.FieldsSeq(getField(t, volumePods(v), "{.items[*].metadata.name}")) {
		kubectl(t, "-n", "cask-system", "patch", "pod", name, "--subresource=resize", "--type=json", "-p", `[{"op":"replace","path":"/spec/containers/0/resources/requests/cpu","value":"10m"}]`)
	}
	awaitField(t, time.Minute, volumePods(v), requests, "10m 10m 10m 10m")
	t.Logf("with 10m: %s, %s commits a second", commit(), commit())
}

func timed(work func()) time.Duration {
	began := time.Now()
	work()
	return time.Since(began).Round(100 * time.Millisecond)
}

// awaitVolumes waits until so many volumes, whose claims begin with prefix, have a state or any.
func awaitVolumes(t *testing.T, prefix, state string, want int) {
	t.Helper()
	must(t, poll(time.Minute+time.Duration(*attachedCount+*sleepingCount)*15*time.Second, time.Second+time.Duration(want)*10*time.Millisecond, func() error {
		text := getField(t, query{kind: "Volume"}, `{range .items[*]}{.status.state} {.spec.claim}{"\n"}{end}`)
		if got := strings.Count(text, strings.TrimSpace(state+" "+prefix)); got != want {
			return fmt.Errorf("%d volumes of %s are %q, want %d", got, prefix, state, want)
		}
		return nil
	}))
}

func addClaims(t *testing.T, ns, class, prefix string, n int, state string) {
	t.Helper()
	for i := range n {
		apply(t, pvc{name: fmt.Sprint(prefix, i), class: class, size: "64Mi"}.in(ns))
	}
	awaitVolumes(t, ns+"/"+prefix, state, n)
}

func attachMany(t *testing.T, ns string) {
	all := nodes(t)
	for i := range *attachedCount {
		createPodUsing(t, ns, fmt.Sprint("app", i), all[i%len(all)], pvc{name: fmt.Sprint("used", i), size: "64Mi"})
	}
	for i := range *attachedCount {
		ready(t, ns, fmt.Sprint("app", i))
	}
	awaitVolumes(t, ns+"/used", "Healthy", *attachedCount)
}

// measureWaking starts a pod on a volume that is awake, and on one that sleeps, in turns.
func measureWaking(t *testing.T, ns string) {
	claims := map[string]pvc{"awake": {name: "awake", size: "64Mi"}, "asleep": {name: "asleep", class: ns + "-brief", size: "64Mi"}}
	took := map[string][]time.Duration{}
	for round := range 6 {
		for name, c := range claims {
			if d := timed(func() { using(t, ns, name, nodes(t)[0], c) }); round > 0 { // the first creates the volume
				took[name] = append(took[name], d)
			}
			deleteAndWait(t, thePod(ns, name))
		}
		asleep(t, getField(t, theClaim(ns, "asleep"), "{.spec.volumeName}"))
	}
	t.Logf("a pod is ready after %v", took)
	deleteAndWait(t, theClaim(ns, "awake"), theClaim(ns, "asleep"))
}

// measureRest reports what the attached volumes use while idle. Sleeping ones must have no pods.
func measureRest(t *testing.T, ns string) {
	const settle, period = time.Minute, time.Minute
	time.Sleep(settle)
	var pids []string
	for v := range strings.FieldsSeq(getField(t, query{kind: "PersistentVolumeClaim", ns: ns}, "{.items[*].spec.volumeName}")) {
		out, _ := exec.Command("pgrep", "-f", "[c]ask-(target|replica) .*--volume="+v).Output()
		pids = append(pids, strings.Fields(string(out))...)
	}
	if len(pids) != 4**attachedCount {
		t.Errorf("%d targets and replicas run for %d attached volumes", len(pids), *attachedCount)
	}
	writes, cpu := countWrites(t), sumProcFiles(t, pids, "task/*/schedstat", `^(\d+)`)
	time.Sleep(period)
	cpu = sumProcFiles(t, pids, "task/*/schedstat", `^(\d+)`) - cpu
	n := float64(*attachedCount)
	t.Logf("each attached volume uses %.1f MB and %.2f%% of a core", sumProcFiles(t, pids, "smaps_rollup", `Pss: +(\d+) kB`)*1024/1e6/n, 100*cpu/float64(period)/n)
	after := countWrites(t)
	for _, resource := range slices.Sorted(maps.Keys(after)) {
		if count := after[resource] - writes[resource]; count > 0 {
			t.Logf("writes to %s in %v: %.0f", resource, period, count)
		}
	}
	if after["volumes"] != writes["volumes"] {
		t.Error("Volumes are written at rest")
	}
}

// sumProcFiles adds a number from the files of processes.
func sumProcFiles(t *testing.T, pids []string, glob, number string) (sum float64) {
	pattern := regexp.MustCompile(number)
	for _, pid := range pids {
		files, err := filepath.Glob(filepath.Join("/proc", pid, glob))
		must(t, err)
		for _, file := range files {
			text, _ := os.ReadFile(file) // a thread can end
			if m := pattern.FindSubmatch(text); m != nil {
				sum += float64(number64(t, string(m[1])))
			}
		}
	}
	return sum
}

var writeCounter = regexp.MustCompile(`(?m)^apiserver_request_total\{.*resource="(\w+)",scope.*verb="(?:POST|PUT|PATCH|APPLY|DELETE)".*\} (\S+)$`)

// countWrites returns the write requests that the API server has had, by resource.
func countWrites(t *testing.T) map[string]float64 {
	counts := map[string]float64{}
	for _, m := range writeCounter.FindAllStringSubmatch(kubectl(t, "get", "--raw", "/metrics"), -1) {
		n, err := strconv.ParseFloat(m[2], 64)
		must(t, err)
		counts[m[1]] += n
	}
	if counts["volumes"] == 0 {
		t.Fatal("the API server's metrics have no writes of Volumes")
	}
	return counts
}
