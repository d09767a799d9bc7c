//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var sharedFiles = pvc{name: "data", access: "ReadWriteMany"}

// sharing starts a pod with the claim data on each of these nodes. The first is called app, and the
// others after their nodes.
func sharing(t *testing.T, parameters map[string]string, on ...string) (ns, volume string, pods []string) {
	t.Helper()
	ns, pods = namespace(t), append([]string{"app"}, on[1:]...)
	class(t, ns, parameters)
	for i, name := range pods {
		createPodUsing(t, ns, name, on[i], sharedFiles)
	}
	for _, name := range pods {
		ready(t, ns, name)
	}
	return ns, volumeOf(t, ns), pods
}

// counter is a number in a file that pods increase under a lock. Each notes when it did.
type counter struct {
	t     *testing.T
	ns    string
	pods  []string
	waits []func() error
}

func startCounter(t *testing.T, ns string, pods []string) *counter {
	c := &counter{t: t, ns: ns, pods: pods}
	sh(t, ns, pods[0], "echo 0 >/data/counter")
	for _, name := range pods {
		c.waits = append(c.waits, startScript(t, ns, name, `rm -f /dev/shm/stop; : >/dev/shm/times; echo started; exec 9<>/data/counter
			until [ -e /dev/shm/stop ]; do
				flock 9; read n </data/counter; echo $((n + 1)) 1<>/data/counter; flock -u 9
				date +%s.%N >>/dev/shm/times; sleep 0.2
			done`))
	}
	c.progress()
	return c
}

func (c *counter) times(pod string) (times []time.Time) {
	for field := range strings.FieldsSeq(sh(c.t, c.ns, pod, "cat /dev/shm/times")) {
		seconds, err := strconv.ParseFloat(field, 64)
		must(c.t, err)
		times = append(times, time.UnixMilli(int64(seconds*1000)))
	}
	return times
}

// progress waits until each pod has counted some more.
func (c *counter) progress() {
	c.t.Helper()
	for _, name := range c.pods {
		sh(c.t, c.ns, name, `want=$(($(wc -l </dev/shm/times) + 3))
			for i in $(seq 900); do [ $(wc -l </dev/shm/times) -lt $want ] || exit 0; sleep 0.2; done; exit 1`)
	}
}

// longestPause returns that of the first pod, after a time.
func (c *counter) longestPause(since time.Time) (from, to time.Time) {
	times := c.times(c.pods[0])
	for i := 1; i < len(times); i++ {
		if times[i].After(since) && times[i].Sub(times[i-1]) > to.Sub(from) {
			from, to = times[i-1], times[i]
		}
	}
	return from, to
}

// check stops the pods, none of which may have seen an error.
func (c *counter) check() {
	c.t.Helper()
	want := 0
	for i, name := range c.pods {
		sh(c.t, c.ns, name, "touch /dev/shm/stop")
		must(c.t, c.waits[i]())
		want += len(c.times(name))
	}
	if got := sh(c.t, c.ns, c.pods[0], "cat /data/counter"); got != strconv.Itoa(want) {
		c.t.Errorf("the pods have counted %d times, and the counter is %s", want, got)
	}
}

// TestShare: pods on three nodes count under a lock while the share's pod is replaced and its claim grows.
func TestShare(t *testing.T) {
	t.Parallel()
	ns, v, pods := sharing(t, single, nodes(t)...)
	c := startCounter(t, ns, pods)
	before := room(t, ns)
	request(t, ns, "600Mi")
	startDeletion(t, thePod("cask-system", getField(t, theVolume(v), "{.status.share.pod}")))
	eventually(t, 2*time.Minute, func() error {
		if now := room(t, ns); now < before+150<<20 {
			return fmt.Errorf("the share had %d bytes, and has %d", before, now)
		}
		return nil
	})
	c.progress()
	c.check()
	awaitField(t, time.Minute, theClaim(ns, "data"), "{.status.capacity.storage}", "600Mi")
	awaitCondition(t, time.Minute, theVolume(v), "ShareReady")
	pluginSays(t, ns, "explain data", nodes(t)...)
}

// TestShareCopies: files go from an ordinary claim to a share and back, and a share sleeps.
func TestShareCopies(t *testing.T) {
	long(t)
	t.Parallel()
	ns, all := namespace(t), nodes(t)
	class(t, ns, map[string]string{"replicas": "1", "sleepAfter": "10s", "encryption": "tls"})
	using(t, ns, "ordinary", all[0], pvc{name: "ordinary"})
	sh(t, ns, "ordinary", "mkdir /data/.cask-share; echo own >/data/.cask-share/f; echo first >/data/f")
	clone := sharedFiles
	clone.source = "{kind: PersistentVolumeClaim, name: ordinary}"
	using(t, ns, "app", all[1], clone)
	const list = "cd /data; cat f .cask-share/f; ls -A | grep -v lost+found"
	want := "first\nsecond\nown\n.cask-share\nf"
	if got := sh(t, ns, "app", "echo second >>/data/f; "+list); got != want {
		t.Errorf("the share has %q", got)
	}
	snapshot(t, ns, "both")
	for name, access := range map[string]string{"alone": "ReadWriteOnce", "shared": "ReadWriteMany", "readers": "ReadOnlyMany"} {
		using(t, ns, name, all[2], pvc{name: name, access: access, source: fromSnapshot("both")})
		if got := sh(t, ns, name, list); got != want {
			t.Errorf("the %s claim from the snapshot has %q", access, got)
		}
		deleteAndWait(t, thePod(ns, name), theClaim(ns, name))
	}
}

// TestShareSleeps: an unused share has no pods. Its next pod is not root, and has a subPath.
func TestShareSleeps(t *testing.T) {
	long(t)
	t.Parallel()
	all := nodes(t)
	ns, v, _ := sharing(t, map[string]string{"replicas": "1", "sleepAfter": "10s"}, all[0])
	sh(t, ns, "app", "mkdir -m 700 /data/sub; echo root >/data/sub/f")
	deleteAndWait(t, thePod(ns, "app"))
	asleep(t, v)
	apply(t, fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: user, namespace: %s}, spec: {nodeName: %s, terminationGracePeriodSeconds: 0, "+
		"securityContext: {runAsUser: 1234, runAsGroup: 1234, fsGroup: 2000}, volumes: [{name: data, persistentVolumeClaim: {claimName: data}}], "+
		"containers: [{name: c, image: %q, imagePullPolicy: IfNotPresent, command: [sleep, infinity], volumeMounts: [{name: data, mountPath: /data, subPath: sub}]}]}}",
		ns, all[1], image))
	ready(t, ns, "user")
	if got := sh(t, ns, "user", "echo user >>/data/f; touch /data/new; cat /data/f; stat -c %u:%g /data/new"); got != "root\nuser\n1234:2000" {
		t.Errorf("the user sees %q", got)
	}
}

// TestShareFailures: the server, the gate and the target are killed, and the share's node is drained.
func TestShareFailures(t *testing.T) {
	long(t)
	ns, v, pods := sharing(t, nil, nodes(t)...)
	whole(t, v, 200*time.Second)
	c := startCounter(t, ns, pods)
	for _, kill := range []func(){
		func() { killGanesha(t, v) },
		func() { must(t, exec.Command("kill", "-9", strconv.Itoa(process(t, gatePattern(v)))).Run()) },
		func() { must(t, exec.Command("kill", "-9", strconv.Itoa(process(t, targetPattern(v)))).Run()) },
		func() {
			node := getField(t, theVolume(v), "{.status.share.node}")
			defer kubectl(t, "uncordon", node)
			must(t, drainSelected(t, node, "cask.storage/role=share,cask.storage/volume="+v, 2*time.Minute))
			c.progress()
		},
	} {
		kill()
		c.progress()
	}
	c.check()
}

func gatePattern(volume string) string { return "[c]ask-share nfs --volume=" + volume }

func killGanesha(t *testing.T, volume string) {
	must(t, exec.Command("pkill", "-9", "-P", strconv.Itoa(process(t, gatePattern(volume)))).Run())
}

// TestShareAttachProcessDies: the pods of that node get errors and can end, and new ones mount again.
func TestShareAttachProcessDies(t *testing.T) {
	long(t)
	t.Parallel()
	node := nodes(t)[0]
	ns, v, _ := sharing(t, single, node)
	sh(t, ns, "app", "echo kept >/data/f")
	must(t, exec.Command("kill", "-9", strconv.Itoa(process(t, "[c]ask-csi.*/attach/"+v+"( |$)"))).Run())
	if out, err := try("", "-n", ns, "exec", "app", "--", "cat", "/data/f"); err == nil {
		t.Errorf("a read without the attach process gives %q", out)
	}
	using(t, ns, "next", node, sharedFiles)
	deleteAndWait(t, thePod(ns, "app"))
	if got := sh(t, ns, "next", "cat /data/f"); got != "kept" {
		t.Errorf("the next pod reads %q", got)
	}
}

// moveShareTo puts the share's pod on a node.
func moveShareTo(t *testing.T, volume, node string) {
	t.Helper()
	if getField(t, theVolume(volume), "{.status.share.node}") == node {
		return
	}
	defer cordonOthers(t, node)()
	startDeletion(t, thePod("cask-system", getField(t, theVolume(volume), "{.status.share.pod}")))
	awaitField(t, 5*time.Minute, theVolume(volume), "{.status.share.node}", node) // it may be a VM
}

// cordonOthers leaves one node for new pods.
func cordonOthers(t *testing.T, node string) (undo func()) {
	t.Helper()
	others := slices.DeleteFunc(nodes(t), func(n string) bool { return n == node })
	kubectl(t, append([]string{"cordon"}, others...)...)
	return func() { kubectl(t, append([]string{"uncordon"}, others...)...) }
}

// TestShareNodeLost: the share's node is cut off, or loses power. With -failovers it measures more often.
func TestShareNodeLost(t *testing.T) {
	long(t)
	taken := databaseNode(t)
	free := slices.DeleteFunc(nodes(t), func(n string) bool { return n == taken })
	lost := free[0]
	ns, v, pods := sharing(t, nil, taken, free[1])
	c := startCounter(t, ns, pods)
	t.Cleanup(func() { lab(t, "revive") })
	for round := range max(*failovers, 2) {
		moveShareTo(t, v, lost)
		whole(t, v, 200*time.Second)
		c.progress()
		start := time.Now()
		killGanesha(t, v)
		c.progress()
		from, to := c.longestPause(start)
		t.Logf("kill of the server: the next lock was granted after %.1f s", to.Sub(from).Seconds())

		how := [][2]string{{"node-partition", "node-heal"}, {"node-kill", "node-up"}}[round%2]
		start = time.Now()
		lab(t, how[0], number(lost))
		c.progress()
		noticed, err := time.Parse(time.RFC3339, getField(t, query{kind: "Node", name: lost}, `{.status.conditions[?(@.type=="Ready")].lastTransitionTime}`))
		must(t, err)
		from, to = c.longestPause(start)
		t.Logf("%s: the next lock was granted after %.1f s, %.1f s from NotReady", how[0], to.Sub(from).Seconds(), to.Sub(noticed).Seconds())
		lab(t, how[1], number(lost))
		awaitCondition(t, 2*time.Minute, query{kind: "Node", name: lost}, "Ready")
	}
	c.check()
}

// TestShareClientLost: a lost node's lock goes to another, and nothing of it is written when it returns.
func TestShareClientLost(t *testing.T) {
	long(t)
	taken := databaseNode(t)
	free := slices.DeleteFunc(nodes(t), func(n string) bool { return n == taken })
	lost := free[0]
	ns, v, _ := sharing(t, nil, free[1], lost)
	moveShareTo(t, v, taken)
	whole(t, v, 200*time.Second)
	sh(t, ns, lost, `exec 9>/data/lock 8<>/data/f; flock 9; echo old >&8; (while :; do echo old 1<>/data/f || :; sleep 0.1; done) >/dev/null 2>&1 &`)
	lab(t, "node-partition", number(lost))
	t.Cleanup(func() { lab(t, "revive") })
	startDeletion(t, thePod(ns, lost)) // it has no controller, so it would stay otherwise
	sh(t, ns, "app", "flock --timeout 120 /data/lock true")
	awaitField(t, 4*time.Minute, theVolume(v), "{.spec.clients[*].node}", free[1])
	sh(t, ns, "app", "echo new >/data/f")
	lab(t, "node-heal", number(lost))
	awaitCondition(t, 2*time.Minute, query{kind: "Node", name: lost}, "Ready")
	using(t, ns, "again", lost, sharedFiles)
	if got := sh(t, ns, "again", "cat /data/f"); got != "new" {
		t.Errorf("the file has %q", got)
	}
}
