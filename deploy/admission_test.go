package deploy_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/cask-storage/cask/deploy/manifests"
	"github.com/cask-storage/cask/internal/sys/policytest"
	"github.com/cask-storage/cask/internal/sys/waittest"
)

const confinedNamespace = "storage"

// holders are the pods whose tokens the writes use. One without a name has a token that is bound
// to no pod. One without a node has a token as from a cluster that leaves the node out.
var holders = map[string]struct{ account, pod, node string }{
	"target of a":         {"cask-target", "a-ctrl-5d8f7c9b6d-", "ready"},
	"target of a-ctrl":    {"cask-target", "a-ctrl-ctrl-5d8f7c9b6d-", "ready"},
	"target of longest":   {"cask-target", longestVolume + "-ctrl-5d8f7c9b6d-", "ready"},
	"terminating":         {"cask-target", "b-ctrl-5d8f7c9b6d-", "lost"},
	"share of a":          {"cask-share", "a-share-5d8f7c9b6d-", "ready"},
	"share of longest":    {"cask-share", longestVolume + "-share-5d8f7c9b6d-", "ready"},
	"unbound share":       {"cask-share", "", ""},
	"unbound target":      {"cask-target", "", ""},
	"ioc":                 {"cask-ioc", "ioc-p-", "ready"},
	"ioc without node":    {"cask-ioc", "ioc-p-", ""},
	"unbound ioc":         {"cask-ioc", "", ""},
	"plugin":              {"cask-csi-node", "cask-csi-node-", "ready"},
	"other plugin":        {"cask-csi-node", "cask-csi-node-", "lost"},
	"plugin of longest":   {"cask-csi-node", "cask-csi-node-", longestNode},
	"plugin without node": {"cask-csi-node", "cask-csi-node-", ""},
	"unbound plugin":      {"cask-csi-node", "", ""},
	"attach":              {"cask-attach", "cask-attach-", "ready"},
	"replica":             {"cask-replica", "a-rep-r0-", "ready"},
	"mover":               {"cask-mover", "cask-backup-", "ready"},
	"operator":            {"cask-operator", "cask-operator-", "ready"},
	"controller":          {"cask-csi-controller", "cask-csi-controller-", "ready"},
}

// confinedCluster has the chart's roles and policies, and the objects of testdata/admission.yaml.
type confinedCluster struct {
	cluster
	admin   *kubernetes.Clientset
	clients map[string]client.Client              // by holder
	objects map[string]*unstructured.Unstructured // by KIND/NAME
}

// TestAdmission sends each write of admission_writes_test.go to a real API server, with a real token.
func TestAdmission(t *testing.T) {
	c := startConfinedCluster(t)
	for _, w := range slices.Concat(targetWrites, nodeWrites, reportWrites, operatorWrites, controllerWrites, standbyWrites, claimWrites, drillWrites, shareWrites) {
		err := c.send(t, w)
		switch {
		case w.refusal == allowed && err != nil:
			t.Errorf("%v: refused: %v", w, err)
		case w.refusal != allowed && (!apierrors.IsForbidden(err) || !strings.Contains(err.Error(), w.refusal)):
			t.Errorf("%v: %v, want a refusal with %q", w, err, w.refusal)
		}
	}
	t.Run("large pool", c.testLargePool)
	t.Run("denials are counted", c.testDenialsCounted)
}

// testLargePool: the policy stays within the API server's cost limit for expressions.
func (c *confinedCluster) testLargePool(t *testing.T) {
	if testing.Short() {
		t.Skip("long test: the API server takes several CPU seconds for such an object")
	}
	var nodes []string
	for i := range 2000 {
		nodes = append(nodes, fmt.Sprintf(`{"name": "node-%d", "ready": true, "free": "1Ti"}`, i))
	}
	patch := `{"status": {"nodes": [` + strings.Join(nodes, ",") + `]}}`
	must(t, c.Status().Patch(t.Context(), c.objects["StoragePool/q"].DeepCopy(), client.RawPatch(types.MergePatchType, []byte(patch))))
	must(t, c.send(t, write{"ioc", "apply StoragePool/q status", `{status: {nodes: [{name: ready, ready: true}]}}`, allowed}))
}

// testDenialsCounted: the metric that other tests rely on shows each policy.
func (c *confinedCluster) testDenialsCounted(t *testing.T) {
	metrics, err := c.admin.RESTClient().Get().AbsPath("/metrics").DoRaw(t.Context())
	must(t, err)
	if got, want := slices.Sorted(maps.Keys(policytest.CountDenials(metrics))), listPolicies(render(t, release{})); !slices.Equal(got, want) {
		t.Errorf("there are denials of %v, want of %v", got, want)
	}
}

func listPolicies(objects map[string]client.Object) (names []string) {
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		if name, is := strings.CutPrefix(key, "ValidatingAdmissionPolicy//"); is {
			names = append(names, name)
		}
	}
	return names
}

func TestAdmissionOff(t *testing.T) {
	want := render(t, release{})
	maps.DeleteFunc(want, func(name string, _ client.Object) bool { return strings.HasPrefix(name, "ValidatingAdmissionPolicy") })
	checkSameObjects(t, render(t, release{values: "admissionPolicies: {enabled: false}"}), want)
}

func startConfinedCluster(t *testing.T) *confinedCluster {
	t.Helper()
	c := &confinedCluster{cluster: startCluster(t), clients: map[string]client.Client{}, objects: map[string]*unstructured.Unstructured{}}
	config, err := clientcmd.BuildConfigFromFlags("", c.kubeconfig)
	must(t, err)
	config.QPS, config.WarningHandler = -1, rest.NoWarnings{}
	c.admin = kubernetes.NewForConfigOrDie(config)
	c.Client, err = client.New(config, client.Options{})
	must(t, err)
	c.installRights(t)
	c.createFixture(t)
	for name := range holders {
		withToken := rest.AnonymousClientConfig(config)
		withToken.BearerToken = c.requestToken(t, name)
		c.clients[name], err = client.New(withToken, client.Options{Mapper: c.RESTMapper()})
		must(t, err)
	}
	for _, pod := range []string{"Pod/terminating", "Pod/of-terminating"} {
		must(t, c.Delete(t.Context(), c.objects[pod])) // no kubelet ends it
	}
	c.awaitPolicies(t)
	return c
}

func (c *confinedCluster) installRights(t *testing.T) {
	t.Helper()
	for _, name := range []string{confinedNamespace, metav1.NamespaceDefault, corev1.NamespaceNodeLease} {
		must(t, client.IgnoreAlreadyExists(c.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}})))
	}
	for name, o := range render(t, release{chart: chartDir, namespace: confinedNamespace, values: "snapshotController: {enabled: true}"}) {
		kind, _, _ := strings.Cut(name, "/")
		isRight := kind == "ServiceAccount" || strings.Contains(kind, "Role") || strings.HasPrefix(kind, "ValidatingAdmissionPolicy")
		isUsedKind := kind == "CustomResourceDefinition" && !strings.Contains(name, "classes.") && !strings.Contains(name, "protectionpolicies.")
		if isRight || isUsedKind {
			must(t, c.Create(t.Context(), o))
		}
	}
}

func (c *confinedCluster) createFixture(t *testing.T) {
	t.Helper()
	objects, err := manifests.Parse(readFile(t, "deploy/testdata/admission.yaml"))
	must(t, err)
	for _, parsed := range objects {
		o := parsed.(*unstructured.Unstructured)
		status := o.Object["status"]
		waittest.NoError(t, func() error { return c.Create(t.Context(), o) }) // until its CRD is served
		if status != nil {
			o.Object["status"] = status
			must(t, c.Status().Update(t.Context(), o))
		}
		c.objects[o.GetKind()+"/"+o.GetName()] = o
	}
}

// requestToken creates the pod of a holder, and gets its token as a kubelet does. The API server
// completes the pod's name, as it does for a ReplicaSet.
func (c *confinedCluster) requestToken(t *testing.T, holder string) string {
	t.Helper()
	h, request := holders[holder], &authenticationv1.TokenRequest{}
	if h.pod != "" {
		pod := &unstructured.Unstructured{Object: parseYAML(t, fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {namespace: %s, generateName: %s},
spec: {serviceAccountName: %s, nodeName: %q, containers: [{name: c, image: i}]}}`, confinedNamespace, h.pod, h.account, h.node))}
		must(t, c.Create(t.Context(), pod))
		c.objects["Pod/of-"+holder] = pod
		request.Spec.BoundObjectRef = &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Pod", Name: pod.GetName()}
	}
	request, err := c.admin.CoreV1().ServiceAccounts(confinedNamespace).CreateToken(t.Context(), h.account, request, metav1.CreateOptions{})
	must(t, err)
	return request.Status.Token
}

// awaitPolicies waits until each policy refuses something. The API server loads them in the background.
func (c *confinedCluster) awaitPolicies(t *testing.T) {
	t.Helper()
	for _, w := range []write{
		{"target of a", "update Volume/b status", `{status: {epoch: 9}}`, "cask-confine-targets"},
		{"share of a", "update Volume/b status", `{status: {epoch: 9}}`, "cask-confine-shares"},
		{"ioc", "patch Volume/b status", `{status: {epoch: 9}}`, "cask-confine-nodes"},
		{"ioc", "patch Event/report-of-lost", `{count: 2}`, "cask-confine-reports"},
		{"operator", "delete Node/ready", "", "cask-confine-operator"},
		{"operator", "patch PersistentVolumeClaim/foreign", `{metadata: {labels: {a: b}}}`, "cask-confine-claims"},
		{"operator", "patch Volume/standby", attachment, "cask-confine-standbys"},
		{"operator", "delete PersistentVolume/foreign", "", "cask-confine-drills"},
		{"controller", "delete PersistentVolume/foreign", "", "cask-confine-csi-controller"},
		{"operator", "update Secret/registry", `{stringData: {a: b}}`, "cask-confine-secrets"},
	} {
		waittest.For(t, w.refusal+" applies", func() bool { return strings.Contains(fmt.Sprint(c.send(t, w)), w.refusal) })
	}
}

// send makes a write as a dry run, which passes authorization and admission and changes nothing.
func (c *confinedCluster) send(t *testing.T, w write) error {
	t.Helper()
	ctx, as, words := t.Context(), client.NewDryRunClient(c.clients[w.holder]), strings.Fields(w.request)
	body, err := yaml.YAMLToJSON([]byte(w.body))
	must(t, err)
	verb, toStatus := words[0], words[len(words)-1] == "status"
	if verb == "create" {
		o := &unstructured.Unstructured{}
		must(t, o.UnmarshalJSON(body))
		return as.Create(ctx, o)
	}
	o := c.objects[words[1]].DeepCopy()
	patch := client.RawPatch(types.MergePatchType, body)
	if body[0] == '[' {
		patch = client.RawPatch(types.JSONPatchType, body)
	}
	switch {
	case verb == "get":
		return as.Get(ctx, client.ObjectKeyFromObject(o), o)
	case verb == "delete":
		return as.Delete(ctx, o, client.GracePeriodSeconds(0))
	case verb == "apply":
		return as.Status().Patch(ctx, o, buildApplyPatch(t, o, w.body), client.ForceOwnership, client.FieldOwner(w.holder))
	case verb == "patch" && toStatus:
		return as.Status().Patch(ctx, o, patch)
	case verb == "patch":
		return as.Patch(ctx, o, patch)
	case verb == "update" && toStatus: // the administrator's dry run returns the object to send
		must(t, c.Status().Patch(ctx, o, patch, client.DryRunAll))
		return as.Status().Update(ctx, o)
	case verb == "update":
		must(t, c.Patch(ctx, o, patch, client.DryRunAll))
		return as.Update(ctx, o)
	}
	return errors.New("unknown verb " + verb)
}

func buildApplyPatch(t *testing.T, o *unstructured.Unstructured, fields string) client.Patch {
	t.Helper()
	applied := parseYAML(t, fields)
	applied["apiVersion"], applied["kind"], applied["metadata"] = o.GetAPIVersion(), o.GetKind(), map[string]any{"name": o.GetName(), "uid": o.GetUID()}
	body, err := json.Marshal(applied)
	must(t, err)
	return client.RawPatch(types.ApplyPatchType, body)
}
