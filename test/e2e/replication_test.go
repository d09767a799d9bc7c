//go:build e2e

package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cask-storage/cask/api/v1alpha1"
)

var (
	siteFailovers = flag.Int("site-failovers", 1, "how often TestReplicatedDatabase fails over and back")
	secondSite    = flag.String("second-site", "", "kubeconfig of the cluster of its standby; empty: another namespace of this cluster")
)

// replicatedSite is a namespace with the Replication db, a StorageClass of its own name and a
// BackupStore. It may be in another cluster, so it uses kubectl.
type replicatedSite struct {
	t                     *testing.T
	kubeconfig, ns, store string
}

func (s replicatedSite) try(stdin string, args ...string) (string, error) {
	return try(stdin, append([]string{"--kubeconfig", s.kubeconfig, "-n", s.ns}, args...)...)
}

func (s replicatedSite) kubectl(args ...string) string {
	s.t.Helper()
	out, err := s.try("", args...)
	must(s.t, err)
	return out
}

// apply is for objects that name their namespace, or have none.
func (s replicatedSite) apply(format string, args ...any) {
	s.t.Helper()
	_, err := try("---\n"+fmt.Sprintf(format, args...), "--kubeconfig", s.kubeconfig, "apply", "-f", "-")
	must(s.t, err)
}

func (s replicatedSite) cask(command string) string {
	s.t.Helper()
	out, err := cask(append(strings.Fields(command), "--kubeconfig", s.kubeconfig, "-n", s.ns, "--timeout=110s")...)
	if err != nil {
		s.t.Fatalf("cask %s in %s: %v\n%s", command, s.ns, err, out)
	}
	return out
}

func (s replicatedSite) status() (st v1alpha1.ReplicationStatus) {
	s.t.Helper()
	if text := s.kubectl("get", "replication", "db", "-o", "jsonpath={.status}"); text != "" {
		must(s.t, json.Unmarshal([]byte(text), &st))
	}
	return st
}

// await takes long enough for new volumes on a busy machine.
func (s replicatedSite) await(what string, done func(v1alpha1.ReplicationStatus) bool) {
	s.t.Helper()
	must(s.t, poll(5*time.Minute, time.Second, func() error {
		if st := s.status(); !done(st) {
			return fmt.Errorf("%s does not have %s: it is %s, with %+v", s.ns, what, st.Phase, st.Conditions)
		}
		return nil
	}))
}

// awaitPointAfter waits for a point with all that was flushed before. Its time has whole seconds.
func (s replicatedSite) awaitPointAfter(moment time.Time) {
	s.t.Helper()
	s.await("a new point", func(st v1alpha1.ReplicationStatus) bool { return st.Point != nil && st.Point.Time.After(moment) })
}

// allow says which namespace may use the store.
func (s replicatedSite) allow(ns string) {
	s.t.Helper()
	s.kubectl("patch", "backupstore", s.store, "--type=merge", "-p", fmt.Sprintf(`{"spec":{"namespaces":[%q]}}`, ns))
}

// cutOff returns when the site's mover has been deleted.
func (s replicatedSite) cutOff() {
	s.t.Helper()
	s.allow("none")
	s.await("lost its store", func(st v1alpha1.ReplicationStatus) bool {
		c := meta.FindStatusCondition(st.Conditions, v1alpha1.ConditionStoreReadable)
		return c != nil && c.Reason == "StoreNotAllowed"
	})
}

// startPod has the claims data and log at /data and /log.
func (s replicatedSite) startPod() {
	s.t.Helper()
	s.apply("{apiVersion: v1, kind: Pod, metadata: {name: db, namespace: %s}, spec: {terminationGracePeriodSeconds: 0, "+
		"volumes: [{name: data, persistentVolumeClaim: {claimName: data}}, {name: log, persistentVolumeClaim: {claimName: log}}], "+
		"containers: [{name: c, image: %q, imagePullPolicy: IfNotPresent, command: [sleep, infinity], securityContext: {runAsUser: 0}, "+
		"volumeMounts: [{name: data, mountPath: /data}, {name: log, mountPath: /log}]}]}}", s.ns, image)
}

func (s replicatedSite) runPod() {
	s.t.Helper()
	s.startPod()
	s.kubectl("wait", "pod/db", "--for=condition=Ready", "--timeout=280s")
}

func (s replicatedSite) stopPod() {
	s.t.Helper()
	s.kubectl("delete", "pod", "db", "--timeout=200s")
}

func (s replicatedSite) sh(script string) string {
	s.t.Helper()
	return s.kubectl("exec", "db", "--", "sh", "-ec", script)
}

// startReplication returns a primary whose pod runs, and its standby. The standby's class waits for
// a first consumer, which it never gets.
func startReplication(t *testing.T, kubeconfig string) (a, b replicatedSite) {
	t.Helper()
	a = replicatedSite{t: t, kubeconfig: os.Getenv("KUBECONFIG"), ns: namespace(t)}
	b = replicatedSite{t: t, kubeconfig: a.kubeconfig, ns: namespace(t)}
	store := newBackupStore(t, a.ns)
	a.store = store.name
	const standbyClass = "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: %s}, provisioner: csi.cask.storage, allowVolumeExpansion: true, " +
		"volumeBindingMode: WaitForFirstConsumer, parameters: {replicas: '1', pool: default, csi.storage.k8s.io/fstype: xfs}}"
	if kubeconfig == "" {
		b.store = store.again(t, b.ns).name
		applyForTest(t, fmt.Sprintf(standbyClass, b.ns))
	} else { // that cluster goes as a whole
		b.kubeconfig, b.store = kubeconfig, store.name
		b.copyStore(store)
		b.apply(standbyClass, b.ns)
	}
	class(t, a.ns, map[string]string{"csi.storage.k8s.io/fstype": "xfs"})
	apply(t, pvc{name: "data"}.in(a.ns)+pvc{name: "log"}.in(a.ns))
	a.runPod()
	const replication = "{apiVersion: cask.storage/v1alpha1, kind: Replication, metadata: {name: db, namespace: %s}, spec: {store: %s, role: %s, interval: 10s, " +
		"selector: {matchLabels: {copy: 'false'}}, origin: %s/db, shareWith: [%s], storageClassName: %[1]s}}"
	a.apply(replication, a.ns, a.store, v1alpha1.RolePrimary, a.ns, b.ns)
	b.apply(replication, b.ns, b.store, v1alpha1.RoleStandby, a.ns, b.ns)
	t.Cleanup(func() {
		for _, s := range []replicatedSite{a, b} {
			if t.Failed() {
				described, _ := s.try("", "describe", "replication", "db")
				logs, _ := s.try("", "-n", "cask-system", "logs", "-l", v1alpha1.LabelReplication, "--tail=30")
				t.Logf("%s\n%s", described, logs)
			}
		}
	})
	return a, b
}

func (s replicatedSite) copyStore(store backupStore) {
	s.t.Helper()
	store.spec.Namespaces = []string{s.ns}
	spec, err := json.Marshal(store.spec)
	must(s.t, err)
	const secret = "{apiVersion: v1, kind: Secret, metadata: {name: %s, namespace: cask-system}, stringData: {%s}}"
	keys := store.config.Credentials
	s.apply("{apiVersion: v1, kind: Namespace, metadata: {name: %s}}", s.ns)
	s.apply(secret, store.spec.Secret, fmt.Sprintf("%s: %q, %s: %q", v1alpha1.KeyAccessKeyID, keys.AccessKeyID, v1alpha1.KeySecretAccessKey, keys.SecretAccessKey))
	s.apply(secret, store.spec.IdentitySecret, v1alpha1.KeyIdentity+": "+store.identity)
	s.apply("{apiVersion: cask.storage/v1alpha1, kind: BackupStore, metadata: {name: %s}, spec: %s}", store.name, spec)
}

// rejoin brings a lost primary back, and makes it a standby. It returns what the resync has said.
func (s replicatedSite) rejoin() string {
	s.t.Helper()
	s.allow(s.ns)
	s.await("lost its claims", func(st v1alpha1.ReplicationStatus) bool { return st.Phase == v1alpha1.PhaseSuperseded })
	s.stopPod()
	return s.cask("resync db --yes")
}

// TestReplication: two namespaces are the sites. The standby gets its claims, lets no pod have them,
// and grows. After a forced failover the old primary loses its volumes, and its last writes can be
// restored. Then the data goes back without loss.
func TestReplication(t *testing.T) {
	long(t)
	t.Parallel()
	a, b := startReplication(t, "")
	a.sh("head -c 20000000 /dev/urandom > /data/f; md5sum < /data/f > /log/sum; sync -f /data /log")
	b.awaitPointAfter(time.Now())
	for _, mib := range []int64{450, 500} { // no node finishes the standby's first expansion
		mergePatch(t, theClaim(a.ns, "data"), fmt.Sprintf(`{"spec":{"resources":{"requests":{"storage":"%dMi"}}}}`, mib))
		b.await("a larger claim", func(st v1alpha1.ReplicationStatus) bool { return st.Point.Members[0].Bytes == mib<<20 })
	}
	b.startPod()
	awaitEvents(t, 2*time.Minute, b.ns, "reason=FailedAttachVolume", "standby")
	pluginSays(t, b.ns, "explain data", "is Standby", "cannot use the volume")
	b.stopPod()

	a.cutOff()
	a.sh("echo lost > /data/late; sync -f /data")
	if out, err := cask("promote", "db", "--force", "-n", b.ns); err == nil || !strings.Contains(out, "Continue?") {
		t.Fatalf("a forced promotion without an answer: %v\n%s", err, out)
	}
	t.Log(b.cask("promote db --force --yes"))
	b.runPod()
	const check = "md5sum < /data/f | cmp - /log/sum; test ! -e /data/late; "
	b.sh(check + "echo won > /data/won; sync -f /data")

	t.Log(a.rejoin())
	using(t, a.ns, "kept", "", pvc{name: "kept", size: "500Mi", source: fromSnapshot(a.status().Claims[0].Kept)})
	sh(t, a.ns, "kept", "grep -q lost /data/late")
	b.stopPod()
	b.cask("demote db")
	a.cask("promote db")
	a.runPod()
	a.sh(check + "grep -q won /data/won")
}

func (s replicatedSite) postgres(script string) string {
	s.t.Helper()
	return s.kubectl("exec", "db", "--", "setpriv", "--reuid=5432", "--regid=5432", "--clear-groups", "env", "PGDATA=/data/db", "PGTZ=UTC", "sh", "-ec", script)
}

const (
	startPostgres = "rm -f /data/db/postmaster.pid; pg_ctl -s -t 200 -l /tmp/log -o '-c jit=off -c max_wal_size=64MB' start || cat /tmp/log >&2; "
	// Checkpoints keep the data ahead of the log, if the two are not of one instant.
	startPgbench = "echo checkpoint > /tmp/c; pgbench -n -T 9999 -c 2 -R 100 >/dev/null 2>&1 & pgbench -n -T 9999 -R 1 -f /tmp/c >/dev/null 2>&1 &"
)

// checkDatabase returns the number of transactions, and the time of the last one.
func (s replicatedSite) checkDatabase() (count string, last time.Time) {
	s.t.Helper()
	got := s.postgres(`pg_amcheck --install-missing --heapallindexed -t 'pgbench_*' postgres; psql -Atc "select
		coalesce(sum(delta), 0) = all(select sum(abalance) from pgbench_accounts union select sum(tbalance) from pgbench_tellers union select sum(bbalance) from pgbench_branches),
		count(*), (extract(epoch from max(mtime)) * 1000)::bigint from pgbench_history"`)
	fields := strings.Split(got, "|")
	milliseconds, err := strconv.ParseInt(fields[len(fields)-1], 10, 64)
	if fields[0] != "t" || err != nil {
		s.t.Fatalf("the database in %s is not consistent: %s", s.ns, got)
	}
	return fields[1], time.UnixMilli(milliseconds)
}

// sampleAges reads the age of the primary's newest point five times a second.
func (s replicatedSite) sampleAges(lasts time.Duration) (ages []time.Duration) {
	s.t.Helper()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(lasts); time.Now().Before(end); <-tick.C {
		at, err := time.Parse(time.RFC3339, getField(s.t, query{kind: "Replication", ns: s.ns, name: "db"}, "{.status.point.time}"))
		must(s.t, err)
		ages = append(ages, time.Since(at))
	}
	return ages
}

// awaitFetched returns how much a site has fetched for its first point after a resync.
func (s replicatedSite) awaitFetched() (bytes int) {
	s.t.Helper()
	s.await("a point of the winner", func(st v1alpha1.ReplicationStatus) bool {
		return st.Point != nil && st.Point.Purpose == v1alpha1.PurposePull
	})
	all := s.kubectl("get", "snapshots.cask.storage", "-l", v1alpha1.LabelRound+"="+s.status().Point.Round, "-o", "jsonpath={.items[*].status.pulledBytes}")
	for field := range strings.FieldsSeq(all) {
		n, err := strconv.Atoi(field)
		must(s.t, err)
		bytes += n
	}
	return bytes
}

// snapshotClaims takes the VolumeSnapshots data-NAME and log-NAME.
func (s replicatedSite) snapshotClaims(name string) {
	s.t.Helper()
	for _, claim := range []string{"data", "log"} {
		s.apply("{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, metadata: {name: %s-%s, namespace: %s}, "+
			"spec: {volumeSnapshotClassName: cask, source: {persistentVolumeClaimName: %[1]s}}}", claim, name, s.ns)
	}
	s.kubectl("wait", "volumesnapshot", "data-"+name, "log-"+name, "--for=jsonpath={.status.readyToUse}=true", "--timeout=280s")
}

// countChanges returns how many bytes of both claims differ from snapshotClaims(since). It deletes the snapshots.
func (s replicatedSite) countChanges(since string) int {
	s.t.Helper()
	s.snapshotClaims("now")
	said := s.cask("diff data-now data-"+since) + "\n" + s.cask("diff log-now log-"+since)
	s.kubectl("delete", "volumesnapshot", "data-now", "log-now", "data-"+since, "log-"+since, "--timeout=200s")
	return sumBytes(s.t, said)
}

// sumBytes adds up the numbers of bytes that the plugin has printed for the two claims.
func sumBytes(t *testing.T, said string) (sum int) {
	t.Helper()
	amounts := regexp.MustCompile(`(\d+) bytes`).FindAllStringSubmatch(said, -1)
	if len(amounts) != 2 {
		t.Fatalf("want two amounts of bytes in:\n%s", said)
	}
	for _, amount := range amounts {
		n, err := strconv.Atoi(amount[1])
		must(t, err)
		sum += n
	}
	return sum
}

// TestReplicatedDatabase: PostgreSQL has data and log on two claims. Its site loses the store under
// load and goes on writing, the other site is promoted by force, and the database moves back.
func TestReplicatedDatabase(t *testing.T) {
	long(t)
	a, b := startReplication(t, *secondSite)
	a.sh("chown postgres /data /log")
	a.postgres("initdb -k -N -X /log/wal; sync -f /data /log; " + startPostgres + "pgbench -qi")
	var ages, losses, promotions []time.Duration
	for round := range *siteFailovers {
		loadedAt := time.Now()
		a.postgres(startPgbench)
		b.awaitPointAfter(time.Now().Add(2 * time.Second))
		ages = append(ages, a.sampleAges(30*time.Second+rand.N(10*time.Second))...)
		a.cutOff()
		lostAt := time.Now()
		b.cask("promote db --force --yes")
		promotions = append(promotions, time.Since(lostAt))
		b.snapshotClaims("promoted")
		b.runPod()
		b.postgres(startPostgres)
		_, last := b.checkDatabase()
		if last.Before(loadedAt) { // an old point is consistent too
			t.Fatalf("failover %d: the last commit is of %v, and the load began at %v", round+1, last, loadedAt)
		}
		losses = append(losses, max(0, lostAt.Sub(last)))

		b.postgres("pgbench -n -t 500 >/dev/null")
		want, _ := b.checkDatabase()
		b.stopPod()
		b.await("its last point", func(st v1alpha1.ReplicationStatus) bool { return st.Idle })
		won, lost := b.countChanges("promoted"), sumBytes(t, a.rejoin())
		fetched := a.awaitFetched()
		t.Logf("failover %d: consistent, %.1f s of commits lost, attachable after %.1f s", round+1, losses[round].Seconds(), promotions[round].Seconds())
		ratio := float64(fetched) / float64(won+lost)
		t.Logf("failback %d: %d bytes fetched, %.2f times what the winner (%d) and the loser (%d) changed", round+1, fetched, ratio, won, lost)
		if ratio > 1.1 {
			t.Errorf("failback %d has fetched more than the differences", round+1)
		}
		b.cask("demote db")
		a.cask("promote db")
		a.runPod()
		a.postgres(startPostgres)
		if got, _ := a.checkDatabase(); got != want {
			t.Fatalf("after the failback the database has %s transactions, want %s", got, want)
		}
		a.kubectl("delete", "volumesnapshots", "--all", "--wait=false")
	}
	for name, all := range map[string][]time.Duration{"age of the newest stored point": ages, "commits lost": losses, "promotion": promotions} {
		slices.Sort(all)
		t.Logf("%s: median %.1f s, p99 %.1f s, most %.1f s (%d samples)", name, all[len(all)/2].Seconds(), all[len(all)*99/100].Seconds(), all[len(all)-1].Seconds(), len(all))
	}
}
