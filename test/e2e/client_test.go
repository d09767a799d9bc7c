//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/jsonpath"
	"sigs.k8s.io/yaml"
)

// api is the one client of all tests. It has no cache, so a read sees every earlier write.
var api dynamic.Interface

func connectClient(kubeconfig string) error {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return err
	}
	config.QPS, config.Timeout = -1, time.Minute
	api, err = dynamic.NewForConfig(config)
	return err
}

// kindsByVersion lists the kinds that a query can name.
var kindsByVersion = map[schema.GroupVersion][]string{
	{Version: "v1"}:                                        {"Event", "LimitRange", "Namespace", "Node", "PersistentVolume", "PersistentVolumeClaim", "Pod", "Secret", "Service"},
	{Group: "apps", Version: "v1"}:                         {"Deployment"},
	{Group: "storage.k8s.io", Version: "v1"}:               {"CSIStorageCapacity", "StorageClass", "VolumeAttachment", "VolumeAttributesClass"},
	{Group: "snapshot.storage.k8s.io", Version: "v1"}:      {"VolumeSnapshot", "VolumeSnapshotClass", "VolumeSnapshotContent"},
	{Group: "groupsnapshot.storage.k8s.io", Version: "v1"}: {"VolumeGroupSnapshot", "VolumeGroupSnapshotClass", "VolumeGroupSnapshotContent"},
	{Group: "cask.storage", Version: "v1alpha1"}:           {"Backup", "BackupStore", "ProtectionPolicy", "Replication", "Snapshot", "StoragePool", "Volume"},
}

// query selects one object by name, or a list by labels and fields.
type query struct{ kind, ns, name, labels, fields string }

func theVolume(name string) query    { return query{kind: "Volume", name: name} }
func thePool(name string) query      { return query{kind: "StoragePool", name: name} }
func thePod(ns, name string) query   { return query{kind: "Pod", ns: ns, name: name} }
func theClaim(ns, name string) query { return query{kind: "PersistentVolumeClaim", ns: ns, name: name} }

// volumePods selects the target and replicas of a volume that have these labels.
func volumePods(volume string, labels ...string) query {
	return query{kind: "Pod", ns: "cask-system", labels: strings.Join(append([]string{"cask.storage/volume=" + volume}, labels...), ",")}
}

func (q query) String() string {
	return strings.Join(strings.Fields(strings.Join([]string{q.kind, q.ns, q.name, q.labels, q.fields}, " ")), " ")
}

func (q query) resource() dynamic.ResourceInterface {
	for version, kinds := range kindsByVersion {
		if slices.Contains(kinds, q.kind) {
			plural, _ := meta.UnsafeGuessKindToResource(version.WithKind(q.kind))
			return api.Resource(plural).Namespace(q.ns)
		}
	}
	panic("add " + q.kind + " to kindsByVersion")
}

func (q query) options() metav1.ListOptions {
	if q.name != "" {
		return metav1.ListOptions{FieldSelector: "metadata.name=" + q.name}
	}
	return metav1.ListOptions{LabelSelector: q.labels, FieldSelector: q.fields}
}

func (q query) list() (*unstructured.UnstructuredList, error) {
	return q.resource().List(context.Background(), q.options())
}

// render formats a result as kubectl's -o jsonpath does.
func (q query) render(list *unstructured.UnstructuredList, template string) (string, error) {
	content := list.UnstructuredContent()
	if q.name != "" {
		if len(list.Items) == 0 {
			return "", errors.New("not found")
		}
		content = list.Items[0].Object
	}
	path := jsonpath.New("").AllowMissingKeys(true)
	if err := path.Parse(template); err != nil {
		return "", err
	}
	var out strings.Builder
	err := path.Execute(&out, content)
	return strings.TrimSpace(out.String()), err
}

func (q query) read(template string) (string, error) {
	list, err := q.list()
	if err != nil {
		return "", err
	}
	return q.render(list, template)
}

// watchUntil calls check after each change of the selected objects, until it succeeds or the time is over.
func (q query) watchUntil(within time.Duration, check func(*unstructured.UnstructuredList) error) error {
	deadline := time.Now().Add(within)
	for {
		list, err := q.list()
		if err == nil {
			err = check(list)
		}
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%v, after %v: %w", q, within, err)
		}
		if list == nil || !q.waitForChange(list.GetResourceVersion(), deadline) {
			time.Sleep(pollInterval) // the API server does not answer
		}
	}
}

// waitForChange returns at the first change after a resource version, or at the deadline.
// It returns false if it cannot watch.
func (q query) waitForChange(version string, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	options := q.options()
	options.ResourceVersion = version
	watch, err := q.resource().Watch(ctx, options)
	if err != nil {
		return false
	}
	defer watch.Stop()
	<-watch.ResultChan()
	return true
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// getField returns what a JSONPath template selects now.
func getField(t *testing.T, q query, template string) string {
	t.Helper()
	out, err := q.read(template)
	if err != nil {
		t.Fatalf("%v: %v", q, err)
	}
	return out
}

// awaitText waits until check accepts what a JSONPath template selects.
func awaitText(t *testing.T, within time.Duration, q query, template string, check func(string) error) {
	t.Helper()
	must(t, q.watchUntil(within, func(list *unstructured.UnstructuredList) error {
		text, err := q.render(list, template)
		if err != nil {
			return err
		}
		return check(text)
	}))
}

// awaitField waits until a JSONPath template selects exactly this text.
func awaitField(t *testing.T, within time.Duration, q query, template, want string) {
	t.Helper()
	awaitText(t, within, q, template, func(got string) error {
		if got != want {
			return fmt.Errorf("%s is %q, want %q", template, got, want)
		}
		return nil
	})
}

// awaitWords waits until what a JSONPath template selects contains every word.
func awaitWords(t *testing.T, within time.Duration, q query, template string, words ...string) {
	t.Helper()
	awaitText(t, within, q, template, func(got string) error { return containsWords(got, words) })
}

func containsWords(text string, words []string) error {
	for _, word := range words {
		if !strings.Contains(text, word) {
			return fmt.Errorf("no %q in:\n%s", word, text)
		}
	}
	return nil
}

// awaitCondition waits until a condition of an object is True.
func awaitCondition(t *testing.T, within time.Duration, q query, condition string) {
	t.Helper()
	awaitField(t, within, q, `{.status.conditions[?(@.type=="`+condition+`")].status}`, "True")
}

// awaitGone waits until the queries find nothing.
func awaitGone(t *testing.T, within time.Duration, queries ...query) {
	t.Helper()
	for _, q := range queries {
		must(t, q.watchUntil(within, func(list *unstructured.UnstructuredList) error {
			if len(list.Items) > 0 {
				return fmt.Errorf("%s is still there", list.Items[0].GetName())
			}
			return nil
		}))
	}
}

// apply creates or updates the objects of a YAML text, and returns a query for each.
func apply(t *testing.T, documents string) (applied []query) {
	t.Helper()
	for document := range strings.SplitSeq(documents, "\n---\n") {
		var o unstructured.Unstructured
		must(t, yaml.Unmarshal([]byte(document), &o.Object))
		if len(o.Object) == 0 {
			continue
		}
		q := query{kind: o.GetKind(), ns: o.GetNamespace(), name: o.GetName()}
		if _, err := q.resource().Apply(context.Background(), q.name, &o, metav1.ApplyOptions{FieldManager: "e2e", Force: true}); err != nil {
			t.Fatalf("apply %v: %v", q, err)
		}
		applied = append(applied, q)
	}
	return applied
}

func mergePatch(t *testing.T, q query, patch string) {
	t.Helper()
	if _, err := q.resource().Patch(context.Background(), q.name, types.MergePatchType, []byte(patch), metav1.PatchOptions{}); err != nil {
		t.Fatalf("patch %v with %s: %v", q, patch, err)
	}
}

// startDeletion deletes the named objects that exist, and does not wait.
func startDeletion(t *testing.T, queries ...query) {
	t.Helper()
	for _, q := range queries {
		if err := q.resource().Delete(context.Background(), q.name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			t.Errorf("delete %v: %v", q, err)
		}
	}
}

// deletion is the most that a volume may take to go: its pods end in turn, and then its extents.
const deletion = 3 * time.Minute

// deleteAndWait deletes the named objects, and waits until they are gone.
func deleteAndWait(t *testing.T, queries ...query) {
	t.Helper()
	startDeletion(t, queries...)
	awaitGone(t, deletion, queries...)
}

// forceDeletePods deletes the selected pods without a grace period. There must be one.
func forceDeletePods(t *testing.T, q query) {
	t.Helper()
	list, err := q.list()
	if err != nil || len(list.Items) == 0 {
		t.Fatalf("no %v to delete: %v", q, err)
	}
	for _, pod := range list.Items {
		must(t, q.resource().Delete(context.Background(), pod.GetName(), *metav1.NewDeleteOptions(0)))
	}
}
