//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/backup/bucket"
)

const (
	conditionReasons = `{range .status.conditions[*]}{.type}={.reason} {end}{.status.proof}`
	// backupTime covers a scheduled minute, the upload, and the minute until Kubernetes notices its end.
	backupTime = 5 * time.Minute
)

// startBackups creates the policy p. It returns once each claim has a backup, and takes no more.
func startBackups(t *testing.T, ns, fields string, claims int) query {
	t.Helper()
	policy := apply(t, fmt.Sprintf(`{apiVersion: cask.storage/v1alpha1, kind: ProtectionPolicy, metadata: {name: p, namespace: %s},
spec: {selector: {}, schedule: "* * * * *", keep: {last: 5}, %s}}`, ns, fields))[0]
	awaitText(t, backupTime, policy, "{.status.claims[*].lastGood}", func(names string) error {
		if len(strings.Fields(names)) != claims {
			return fmt.Errorf("good backups: %q", names)
		}
		return nil
	})
	mergePatch(t, policy, `{"spec":{"schedule":"0 0 29 2 *"}}`)
	return policy
}

// runDrill waits until a new drill of the claim data has ended, and has left nothing.
func runDrill(t *testing.T, policy query, words ...string) {
	t.Helper()
	const last = `{.status.proof.claims[?(@.name=="data")].lastDrill}`
	request := time.Now().Format(time.RFC3339Nano)
	mergePatch(t, policy, fmt.Sprintf(`{"metadata":{"annotations":{"cask.storage/drill-now":%q}}}`, request))
	awaitWords(t, 12*time.Minute, policy, last, request)
	awaitField(t, 3*time.Minute, policy, "{.status.proof.running}", "")
	result := getField(t, policy, last)
	t.Log(result)
	must(t, containsWords(result, words))
	for _, left := range []string{
		getField(t, query{kind: "Volume"}, "{.items[*].spec.claim}"),
		getField(t, query{kind: "PersistentVolume"}, `{.items[*].metadata.annotations.cask\.storage/drill-of}`),
	} {
		if strings.Contains(left, policy.ns+"/data-drill") || strings.Contains(left, policy.ns+"/p") {
			t.Errorf("the drill has left something: %s", left)
		}
	}
}

// TestDrill restores a group of an XFS in use and a block claim, and runs a Job that writes.
func TestDrill(t *testing.T) {
	long(t) // it waits for a scheduled minute
	t.Parallel()
	ns := namespace(t)
	store := newBackupStore(t, ns)
	class(t, ns, map[string]string{"replicas": "1", "csi.storage.k8s.io/fstype": "xfs"})
	applyForTest(t, fmt.Sprintf(`{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: %s-drill}, provisioner: csi.cask.storage,
volumeBindingMode: WaitForFirstConsumer, reclaimPolicy: Retain, parameters: {replicas: "1", pool: default, keepDeleted: 24h, csi.storage.k8s.io/fstype: xfs}}`, ns))
	using(t, ns, "app", nodes(t)[0], pvc{name: "data"}, pvc{name: "log", mode: "Block", size: "32Mi"})
	sh(t, ns, "app", "head -c 20000000 /dev/urandom > /data/f; md5sum < /data/f > /data/sum; sync -f /data; echo written | dd of=/dev/log conv=fsync")
	_, err := try(fmt.Sprintf(`---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: check, namespace: %s, annotations: {cask.storage/drill: p}},
spec: {suspend: true, schedule: "@yearly", jobTemplate: {spec: {backoffLimit: 0, template: {spec: {restartPolicy: Never,
  volumes: [{name: data, persistentVolumeClaim: {claimName: data-drill-p}}, {name: log, persistentVolumeClaim: {claimName: log-drill-p}}],
  containers: [{name: c, image: %q, imagePullPolicy: IfNotPresent, securityContext: {runAsUser: 0}, terminationMessagePolicy: FallbackToLogsOnError,
    command: [sh, -exc, "md5sum < /data/f | cmp - /data/sum; head -c 7 /dev/log | grep written; rm /data/f"],
    volumeMounts: [{name: data, mountPath: /data}], volumeDevices: [{name: log, devicePath: /dev/log}]}]}}}}}}`, ns, image), "apply", "-f", "-")
	must(t, err)

	policy := startBackups(t, ns, fmt.Sprintf(`together: true, className: %s,
drill: {schedule: "0 0 29 2 *", cronJob: check, storageClassName: %s-drill, timeout: 10m}`, store.groupClass, ns), 2)
	runDrill(t, policy, `"outcome":"Passed"`, `"Compare"`, `"Replay"`, `"Recheck"`, `"Job"`, `"Cleanup"`)
	awaitWords(t, time.Minute, policy, conditionReasons, "Proven=DrillPassed", "provenBackupAt")
	pluginSays(t, ns, "explain data", "has passed a drill of policy p")
	intact(t, ns)
}

// TestDamageIsFoundAndHealed flips a bit in the bucket.
func TestDamageIsFoundAndHealed(t *testing.T) {
	long(t) // it waits for two scheduled minutes
	t.Parallel()
	ns, _ := written(t)
	store := newBackupStore(t, ns)
	policy := startBackups(t, ns, fmt.Sprintf(`className: %s, drill: {schedule: "0 0 29 2 *", timeout: 10m}`, store.snapshotClass), 1)
	corruptLargestPart(t, store.open(t))

	runDrill(t, policy, `"outcome":"Failed"`, "BackupUnreadable")
	awaitWords(t, 3*time.Minute, policy, conditionReasons, "Protected=BackupDamaged", "Verified=BackupDamaged", "Proven=DrillFailed")
	awaitEvents(t, time.Minute, ns, "reason=BackupDamaged,involvedObject.kind=PersistentVolumeClaim", "damaged backups in store "+store.name)

	damaged := getField(t, policy, "{.status.claims[0].lastGood}")
	mergePatch(t, policy, `{"spec":{"schedule":"* * * * *"}}`)
	awaitText(t, backupTime, policy, "{.status.claims[0].lastGood}", func(name string) error {
		if name == damaged {
			return fmt.Errorf("the last good backup is still %s", name)
		}
		return nil
	})
	mergePatch(t, policy, `{"spec":{"schedule":"0 0 29 2 *"}}`)
	runDrill(t, policy, `"outcome":"Passed"`, `"Check"`)
	awaitWords(t, time.Minute, policy, conditionReasons, "Protected=OnSchedule", "Verified=OlderBackupDamaged", "Proven=DrillPassed")
}

func corruptLargestPart(t *testing.T, b bucket.Bucket) {
	t.Helper()
	var largest bucket.Object
	for o, err := range bucket.All(t.Context(), b, "") {
		must(t, err)
		if strings.Contains(o.Key, "/parts/") && o.Size > largest.Size {
			largest = o
		}
	}
	data, err := b.Get(t.Context(), largest.Key, largest.Size)
	must(t, err)
	data[len(data)/2] ^= 1
	must(t, b.Delete(t.Context(), largest.Key))
	must(t, b.Put(t.Context(), largest.Key, data, bucket.PutOptions{}))
}
