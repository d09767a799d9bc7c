package drill_test

import (
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

const policy = `{apiVersion: cask.storage/v1alpha1, kind: ProtectionPolicy, metadata: {namespace: shop, name: p},
spec: {selector: {}, schedule: "0 0 29 2 *", keep: {last: 1}, together: %v, drill: {schedule: "0 0 29 2 *", cronJob: check}}}`

// TestProofInCluster follows one namespace. Each part begins with what the one before has left.
func TestProofInCluster(t *testing.T) {
	c := startCluster(t)
	c.create(`{apiVersion: v1, kind: Namespace, metadata: {name: shop}}`)
	c.create(`{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: cask}, provisioner: csi.cask.storage, volumeBindingMode: WaitForFirstConsumer}`)
	store := c.create(`{apiVersion: cask.storage/v1alpha1, kind: BackupStore, metadata: {name: s3},
spec: {endpoint: s3.example, bucket: b, secret: s3, identitySecret: key, recipients: [age1x], namespaces: [shop]}}`)
	c.create(`{apiVersion: batch/v1, kind: CronJob, metadata: {namespace: shop, name: check, annotations: {cask.storage/drill: p}},
spec: {suspend: true, schedule: "@yearly", jobTemplate: {spec: {backoffLimit: 0, ttlSecondsAfterFinished: 0, template: {spec: {restartPolicy: Never,
containers: [{name: c, image: i, args: [user]}], volumes: [{name: v, persistentVolumeClaim: {claimName: data-drill-p}}]}}}}}}`)
	live := c.addClaim("data", nil)
	c.create(policy, false)

	c.cannotRun()
	c.failsAndPasses()
	c.findsDamage(store)
	c.survivesRestart()
	c.restoresGroup(live)

	var pv corev1.PersistentVolume
	if !c.exists(&pv, "", live) || pv.Status.Phase != corev1.VolumeBound || pv.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimRetain {
		t.Errorf("the live volume: %+v", pv)
	}
}

func (c *cluster) cannotRun() {
	c.drill("NoPrivateKey", "spec.identitySecret")
	c.create(`{apiVersion: v1, kind: Secret, metadata: {namespace: cask-system, name: key}, stringData: {identity: x}}`)

	taken := c.create(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {namespace: shop, name: data-drill-p},
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`)
	c.patch(c.policy(), `{metadata: {annotations: {cask.storage/drill-now: taken}}}`)
	c.until("the name is taken", c.hasReason(v1alpha1.ConditionProven, "DrillNotRun", "does not belong to the drill"))
	c.until("that drill has ended", func() bool { return c.policy().Status.Proof.Running == nil })
	c.must(c.Delete(c.Context(), taken)) // it is still there
	c.until("the name is free", c.isClean)

	quota := c.create(`{apiVersion: v1, kind: ResourceQuota, metadata: {namespace: shop, name: q}, spec: {hard: {requests.storage: 1500Mi}}}`)
	var q corev1.ResourceQuota
	c.until("the quota counts", func() bool { return c.exists(&q, "shop", "q") && len(q.Status.Used) > 0 })
	c.drill("Refused", "exceeded quota")
	c.must(c.Delete(c.Context(), quota))
	c.until("the owner is told", c.hasEvent("ProtectionPolicy", "DrillNotRun"))
	if e := c.policy().Status.Proof.Of("data"); e.ProvenBackupAt != nil || e.LastBackupAt == nil || !c.hasReason(v1alpha1.ConditionProtected, "OnSchedule", "")() {
		c.Errorf("%+v", c.policy().Status)
	}
}

func (c *cluster) failsAndPasses() {
	c.jobExit = 3
	c.drill("JobFailed", "code 3: a table is missing")
	c.until("the claim is not protected", c.hasReason(v1alpha1.ConditionProtected, v1alpha1.ReasonDrillFailed, "a table is missing"))
	c.jobExit = 0
	c.drill("", "Job of CronJob check completed")
	c.until("it is again", c.hasReason(v1alpha1.ConditionProtected, "OnSchedule", ""))
	var steps []string
	for _, step := range c.policy().Status.Proof.Of("data").LastDrill.Steps {
		steps = append(steps, step.Name)
	}
	if got := strings.Join(steps, " "); got != "Provision Restore Compare Check Replay Recheck Job Cleanup" {
		c.Errorf("steps: %s", got)
	}
}

func (c *cluster) findsDamage(store client.Object) {
	c.damaged = true
	c.patch(store, `{metadata: {annotations: {cask.storage/verify: a}}}`)
	c.until("the claim is not protected", c.hasReason(v1alpha1.ConditionProtected, v1alpha1.ReasonBackupDamaged, "claim data"))
	c.until("the owner is told", c.hasEvent("PersistentVolumeClaim", v1alpha1.ReasonBackupDamaged))
	c.damaged = false
	c.patch(store, `{metadata: {annotations: {cask.storage/verify: b}}}`)
	c.until("the part is back", c.hasReason(v1alpha1.ConditionVerified, "Verified", ""))
}

// survivesRestart: a drill goes on after a restart, and is removed if its policy went meanwhile.
func (c *cluster) survivesRestart() {
	c.hold = "check"
	c.patch(c.policy(), `{metadata: {annotations: {cask.storage/drill-now: restart}}}`)
	c.until("it checks", func() bool {
		return slices.ContainsFunc(c.listLeftovers(), func(name string) bool { return strings.Contains(name, "Pod cask-drill-check-") })
	})
	c.stop()
	c.hold = "user"
	c.startOperator()
	var jobs batchv1.JobList
	c.until("the Job runs", func() bool {
		c.must(c.List(c.Context(), &jobs))
		return len(jobs.Items) > 0 && jobs.Items[0].Status.Active > 0
	})
	if claims := c.policy().Status.Claims; len(claims) != 1 {
		c.Errorf("the policy selects %+v", claims)
	}
	c.stop()
	c.must(c.Delete(c.Context(), c.policy()))
	c.startOperator()
	c.until("all is removed", c.isClean)
	c.hold = ""
}

func (c *cluster) restoresGroup(data string) {
	group := c.create(`{apiVersion: groupsnapshot.storage.k8s.io/v1, kind: VolumeGroupSnapshot, metadata: {namespace: shop, name: g, labels: {cask.storage/policy: p}},
spec: {source: {selector: {}}}, status: {readyToUse: true}}`)
	c.patch(group, `{metadata: {annotations: {cask.storage/claims: "data,wal", cask.storage/volumes: "%s,%s"}}}`, data, c.addClaim("wal", group))
	member := group.DeepCopy()
	member.SetAPIVersion("snapshot.storage.k8s.io/v1")
	member.SetKind("VolumeSnapshot")
	member.SetName("of-data")
	c.patch(member, `{metadata: {labels: null, ownerReferences: [{apiVersion: groupsnapshot.storage.k8s.io/v1, kind: VolumeGroupSnapshot, name: g, uid: %s}]}}`, group.GetUID())
	c.create(policy, true)
	c.drill("", "completed")
	status := c.policy().Status.Proof
	if a, b := status.Of("data").LastDrill, status.Of("wal").LastDrill; b == nil || b.Backup != "backup:s3/of-wal/p1" || !a.StartedAt.Equal(&b.StartedAt) {
		c.Errorf("%+v and %+v", a, b)
	}
}
