package drill_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/yaml"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers"
	"github.com/cask-storage/cask/controllers/internal/apitest"
	"github.com/cask-storage/cask/controllers/internal/drill"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/controllers/internal/protection"
	"github.com/cask-storage/cask/controllers/internal/verify"
	"github.com/cask-storage/cask/deploy/manifests"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/rules/proof"
	"github.com/cask-storage/cask/internal/sys/waittest"
)

// cluster is a real API server with Cask's rights and admission policies, and Kubernetes' controllers
// of claims, Jobs and quotas. The reconcilers run as the operator. The test acts the provisioner, the
// snapshot controller and the pods.
type cluster struct {
	*testing.T
	client.Client

	operator *rest.Config
	stop     func()

	hold    string // pods with this first argument do not end
	jobExit int32
	damaged bool
}

func startCluster(t *testing.T) *cluster {
	cfg, admin := apitest.Start(t)
	c := &cluster{T: t, Client: admin, operator: rest.CopyConfig(cfg)}
	_, err := envtest.InstallCRDs(cfg, envtest.CRDInstallOptions{MaxTime: time.Minute, Paths: []string{"../../../deploy/crd/snapshots"}})
	c.must(err)
	text, err := os.ReadFile("../../../deploy/cask-operator.yaml")
	c.must(err)
	objects, err := manifests.Parse(text)
	c.must(err)
	for _, o := range objects {
		c.must(client.IgnoreAlreadyExists(c.Create(t.Context(), o)))
	}
	apitest.StartProgram(t, cfg, "kube-controller-manager", "--pvclaimbinder-sync-period=1s",
		"--controllers=persistentvolume-binder,pvc-protection,pv-protection,job,resourcequota,garbagecollector")
	c.operator.Impersonate = rest.ImpersonationConfig{UserName: "system:serviceaccount:cask-system:cask-operator", Groups: []string{"system:authenticated"}}
	apitest.ForbidDenials(t, c.operator)
	ctrl.SetLogger(logr.FromSlogHandler(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})))
	t.Cleanup(func() { c.stop() })
	c.startOperator()
	return c
}

func (c *cluster) startOperator() {
	mgr, err := ctrl.NewManager(c.operator, manager.Options{Scheme: controllers.Scheme(), Cache: controllers.Cache(v1alpha1.Namespace),
		Metrics: server.Options{BindAddress: "0"}, Controller: config.Controller{SkipNameValidation: ptr.To(true)}})
	c.must(err)
	//nolint:staticcheck // the reconcilers take this kind of recorder
	cached, api, events := mgr.GetClient(), mgr.GetAPIReader(), mgr.GetEventRecorderFor("cask-operator")
	pods := movers.Client{Client: cached, API: api, Settings: controllers.DefaultSettings()}
	c.must((&protection.Reconciler{Client: cached, API: api, Events: events}).SetupWithManager(mgr))
	c.must((&drill.Reconciler{Client: cached, API: api, Events: events, Movers: pods}).SetupWithManager(mgr))
	c.must(verify.Setup{Movers: pods, Events: events}.SetupWithManager(mgr))
	ctx, cancel := context.WithCancel(context.WithoutCancel(c.Context()))
	done := make(chan error, 1)
	go func() { done <- mgr.Start(ctx) }() // ends with c.stop
	c.stop = func() {
		cancel()
		c.stop = func() {}
		c.must(<-done)
	}
}

func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// create also writes the status.
func (c *cluster) create(format string, args ...any) *unstructured.Unstructured {
	c.Helper()
	o := new(unstructured.Unstructured)
	c.must(yaml.Unmarshal(fmt.Appendf(nil, format, args...), o))
	status := o.Object["status"]
	c.must(c.Create(c.Context(), o))
	if status != nil {
		text, err := json.Marshal(map[string]any{"status": status})
		c.must(err)
		c.must(c.Status().Patch(c.Context(), o, client.RawPatch(types.MergePatchType, text)))
	}
	return o
}

func (c *cluster) patch(o client.Object, format string, args ...any) {
	c.Helper()
	text, err := yaml.YAMLToJSON(fmt.Appendf(nil, format, args...))
	c.must(err)
	c.must(c.Patch(c.Context(), o, client.RawPatch(types.MergePatchType, text)))
}

func (c *cluster) exists(o client.Object, namespace, name string) bool {
	err := c.Get(c.Context(), client.ObjectKey{Namespace: namespace, Name: name}, o)
	c.must(client.IgnoreNotFound(err))
	return err == nil
}

// provision creates a Volume and its PersistentVolume.
func (c *cluster) provision(claim client.Object, source string) string {
	name := "pvc-" + string(claim.GetUID())
	c.create(`{apiVersion: cask.storage/v1alpha1, kind: Volume, metadata: {name: %s}, spec: {size: 1Gi, claim: shop/%s, source: %s},
status: {replicas: [{id: r0, node: n1, pool: p, state: InSync}], source: {volume: "", seq: 1, address: "", copied: true}}}`, name, claim.GetName(), source)
	c.create(`{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s}, spec: {storageClassName: cask, capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce],
persistentVolumeReclaimPolicy: Retain, csi: {driver: csi.cask.storage, volumeHandle: %[1]s, fsType: xfs}, claimRef: {namespace: shop, name: %s, uid: %s}}}`,
		name, claim.GetName(), claim.GetUID())
	return name
}

// addClaim creates a live claim with a backup. With a group, the snapshot is a member of that.
func (c *cluster) addClaim(name string, group client.Object) (volume string) {
	claim := c.create(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {namespace: shop, name: %s},
spec: {storageClassName: cask, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`, name)
	volume, now := c.provision(claim, "null"), time.Now().UTC().Format(time.RFC3339)
	metadata := fmt.Sprintf(`labels: {cask.storage/policy: p}, annotations: {cask.storage/claims: %s, cask.storage/volumes: %s}`, name, volume)
	if group != nil {
		metadata = fmt.Sprintf(`ownerReferences: [{apiVersion: groupsnapshot.storage.k8s.io/v1, kind: VolumeGroupSnapshot, name: %s, uid: %s}]`, group.GetName(), group.GetUID())
	}
	x := c.create(`{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, metadata: {namespace: shop, name: of-%s, %s}, spec: {source: {persistentVolumeClaimName: %[1]s}},
status: {readyToUse: true, restoreSize: 1Gi, creationTime: %[3]q, boundVolumeSnapshotContentName: of-%[1]s}}`, name, metadata, now)
	c.create(`{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshotContent, metadata: {name: of-%s}, spec: {driver: csi.cask.storage, deletionPolicy: Delete,
source: {volumeHandle: v}, volumeSnapshotRef: {namespace: shop, name: of-%[1]s, uid: %s}}, status: {snapshotHandle: "backup:s3/of-%[1]s/p1"}}`, name, x.GetUID())
	c.create(`{apiVersion: cask.storage/v1alpha1, kind: Backup, metadata: {name: snapshot-%s}, spec: {store: s3, series: of-%s, point: p1,
source: {volume: %s, snapshot: s, epoch: 1, seq: 1, size: 1Gi, takenAt: %q, claim: {namespace: shop, name: %[2]s}}},
status: {conditions: [{type: Ready, status: "True", reason: Stored, message: m, lastTransitionTime: %[4]q}]}}`, x.GetUID(), name, volume, now)
	c.until("claim "+name+" is bound", func() bool {
		var bound corev1.PersistentVolumeClaim
		return c.exists(&bound, "shop", name) && bound.Status.Phase == corev1.ClaimBound
	})
	return volume
}

// until acts the cluster meanwhile.
func (c *cluster) until(what string, done func() bool) {
	c.Helper()
	if !waittest.Until(func() bool { c.actProvisioner(); c.actPods(); return done() }) {
		text, _ := yaml.Marshal(c.policy().Status)
		c.Fatalf("not in time: %s; left: %v\n%s", what, c.listLeftovers(), text)
	}
}

func (c *cluster) actProvisioner() {
	var claims corev1.PersistentVolumeClaimList
	c.must(c.List(c.Context(), &claims, client.InNamespace("shop")))
	for _, claim := range claims.Items {
		asked := claim.Annotations["volume.kubernetes.io/storage-provisioner"] == v1alpha1.DriverName
		if asked && claim.DeletionTimestamp == nil && claim.Spec.DataSource != nil && !c.exists(new(v1alpha1.Volume), "", "pvc-"+string(claim.UID)) {
			c.provision(&claim, fmt.Sprintf(`{snapshot: "backup:s3/%s/p1", size: 1Gi}`, claim.Spec.DataSource.Name))
		}
	}
	var pvs corev1.PersistentVolumeList
	c.must(c.List(c.Context(), &pvs))
	for _, p := range pvs.Items {
		released := p.Status.Phase == corev1.VolumeReleased || p.Status.Phase == corev1.VolumeFailed
		if released && p.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete {
			c.must(client.IgnoreNotFound(c.Delete(c.Context(), &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: p.Spec.CSI.VolumeHandle}})))
			c.must(client.IgnoreNotFound(c.Delete(c.Context(), &p)))
		}
	}
}

// actPods ends each pod whose claims are bound.
func (c *cluster) actPods() {
	var pods corev1.PodList
	c.must(c.List(c.Context(), &pods))
	for _, pod := range pods.Items {
		command := pod.Spec.Containers[0].Args[0]
		if pod.Status.Phase != corev1.PodPending || command == c.hold || !c.areBound(&pod) {
			continue
		}
		end := &corev1.ContainerStateTerminated{Message: c.answer(&pod)}
		if pod.Status.Phase = corev1.PodSucceeded; command == "user" && c.jobExit != 0 {
			pod.Status.Phase, end.ExitCode = corev1.PodFailed, c.jobExit
		}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: pod.Spec.Containers[0].Name, State: corev1.ContainerState{Terminated: end}}}
		_ = c.Status().Update(c.Context(), &pod) // after a conflict, the next call does it
	}
}

func (c *cluster) areBound(pod *corev1.Pod) bool {
	for _, v := range pod.Spec.Volumes {
		var claim corev1.PersistentVolumeClaim
		if v.PersistentVolumeClaim != nil && (!c.exists(&claim, pod.Namespace, v.PersistentVolumeClaim.ClaimName) || claim.Status.Phase != corev1.ClaimBound) {
			return false
		}
	}
	return true
}

// answer has an XFS with a dirty log in each claim.
func (c *cluster) answer(pod *corev1.Pod) string {
	var result any
	switch command := pod.Spec.Containers[0].Args[0]; {
	case command == proof.CommandCompare:
		result = proof.Comparison{Compared: 1 << 30}
	case command == proof.CommandVerify && c.damaged:
		result = proof.Verification{Damaged: proof.Bits{1}, Detail: "a part is missing"}
	case command == proof.CommandVerify:
		result = proof.Verification{}
	case strings.HasPrefix(pod.Name, "cask-drill-check-"):
		return `{"state": "NeedsReplay"}`
	case command == "check":
		return `{"state": "Clean"}`
	default:
		return "a table is missing"
	}
	text, err := json.Marshal(result)
	c.must(err)
	return string(mover.Report{Result: text}.Encode())
}

func (c *cluster) policy() *v1alpha1.ProtectionPolicy {
	p := new(v1alpha1.ProtectionPolicy)
	c.exists(p, "shop", "p")
	return p
}

func (c *cluster) hasReason(condition, reason, message string) func() bool {
	return func() bool {
		got := meta.FindStatusCondition(c.policy().Status.Conditions, condition)
		return got != nil && got.Reason == reason && strings.Contains(got.Message, message)
	}
}

func (c *cluster) hasEvent(kind, reason string) func() bool {
	return func() bool {
		var events corev1.EventList
		c.must(c.List(c.Context(), &events, client.InNamespace("shop"), client.MatchingFields{"involvedObject.kind": kind, "reason": reason}))
		return len(events.Items) > 0
	}
}

func (c *cluster) listLeftovers() (names []string) {
	for _, list := range []client.ObjectList{&corev1.PersistentVolumeClaimList{}, &corev1.PersistentVolumeList{}, &corev1.PodList{}, &batchv1.JobList{}, &v1alpha1.VolumeList{}} {
		c.must(c.List(c.Context(), list))
		c.must(meta.EachListItem(list, func(item runtime.Object) error {
			o := item.(client.Object)
			if text, _ := json.Marshal(o); strings.Contains(string(text), "-drill-") {
				names = append(names, fmt.Sprintf("%T %s", o, o.GetName()))
			}
			return nil
		}))
	}
	return names
}

func (c *cluster) isClean() bool {
	status := c.policy().Status.Proof
	return len(c.listLeftovers()) == 0 && (status == nil || status.Running == nil)
}

// drill asks for one, and waits for its result and its cleanup.
func (c *cluster) drill(reason, message string) {
	c.Helper()
	request := time.Now().Format(time.RFC3339Nano)
	c.patch(c.policy(), `{metadata: {annotations: {cask.storage/drill-now: %q}}}`, request)
	var last *v1alpha1.DrillResult
	c.until("the drill ends", func() bool {
		if e := c.policy().Status.Proof.Of("data"); e != nil {
			last = e.LastDrill
		}
		return last != nil && last.Request == request
	})
	if last.Reason != reason || !strings.Contains(last.Message, message) {
		c.Fatalf("got %+v, want %s with %q", last, reason, message)
	}
	c.until("all is removed", c.isClean)
}
