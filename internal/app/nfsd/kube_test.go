//go:build linux

package nfsd

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/share/gate"
	"github.com/cask-storage/cask/internal/sys/kubetest"
	"github.com/cask-storage/cask/internal/sys/repotest"
)

// door records whom a Roster admits.
type door struct {
	busy sync.Mutex // held while the server has not finished a request

	mu       sync.Mutex
	admitted gate.Clients
}

func (d *door) Restrict(_ context.Context, to gate.Clients) error {
	d.busy.Lock()
	defer d.busy.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.admitted, func(id, node string) bool { return to[id] != node })
	return nil
}

func (d *door) Admit(clients gate.Clients) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.admitted = maps.Clone(clients)
}

func (d *door) String() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return fmt.Sprint(slices.Sorted(maps.Keys(d.admitted)))
}

// cluster has an API server, and the Volume of the present test.
type cluster struct {
	*testing.T
	config   *rest.Config
	api      client.Client
	volume   *v1alpha1.Volume
	requests atomic.Int32 // of all shares
	readOnly atomic.Bool  // their writes fail
}

func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// follow starts the share's pod on a node.
func (c *cluster) follow(node string) *door {
	config := rest.CopyConfig(c.config)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return roundTripper(func(r *http.Request) (*http.Response, error) {
			if c.requests.Add(1); r.Method != http.MethodGet && c.readOnly.Load() {
				return nil, http.ErrNotSupported
			}
			return next.RoundTrip(r)
		})
	})
	d, done := new(door), make(chan error, 1)
	k := Kube{Config: config, Volume: c.volume.Name, Pod: "pod-" + node, Node: node, Log: slog.New(slog.NewTextHandler(c.Output(), nil))}
	ctx := c.Context()
	go func() { done <- k.Follow(ctx, d) }() // ends with the test
	c.Cleanup(func() { c.must(<-done) })
	return d
}

func (c *cluster) setSpec(fields string) {
	c.Helper()
	c.must(c.api.Patch(c.Context(), c.volume, client.RawPatch(types.MergePatchType, []byte(`{"spec":{`+fields+`}}`))))
}

func (c *cluster) describe(d *door) string {
	c.Helper()
	var v v1alpha1.Volume
	c.must(c.api.Get(c.Context(), client.ObjectKeyFromObject(c.volume), &v))
	return fmt.Sprintf("admits %v, status %v", d, *v.Status.Share)
}

func (c *cluster) await(d *door, want string) {
	c.Helper()
	for end := time.Now().Add(20 * time.Second); c.describe(d) != want; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			c.Fatalf("%s, want %s", c.describe(d), want)
		}
	}
}

func (c *cluster) awaitNoChange(d *door, want string) {
	c.Helper()
	time.Sleep(300 * time.Millisecond)
	if got := c.describe(d); got != want {
		c.Fatalf("%s, want %s", got, want)
	}
}

// addStatusField extends the CRD as a later release would. The API server then forgets its history
// of Volumes, as it does at a restart.
func (c *cluster) addStatusField(name string) {
	crd := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}}
	crd.SetName("volumes.cask.storage")
	patch := `[{"op":"add","path":"/spec/versions/0/schema/openAPIV3Schema/properties/status/properties/` + name + `","value":{"type":"string"}}]`
	c.must(c.api.Patch(c.Context(), crd, client.RawPatch(types.JSONPatchType, []byte(patch))))
	time.Sleep(2 * time.Second)
}

const (
	onA        = `"attachment":{"node":"a","id":"disk"}`
	twoClients = `"clients":[{"node":"a","id":"x"},{"node":"b","id":"y"}]`
	oneFenced  = `"clients":[{"node":"a","id":"x"},{"node":"b","id":"y","fence":"Withdrawn"}]`
	servesBoth = "admits [x y], status {address pod-a a [x y]}"
	servesOne  = "admits [x], status {address pod-a a [x]}"
)

func TestKube(t *testing.T) {
	if testing.Short() {
		t.Skip("long test: it starts an API server")
	}
	config := kubetest.Start(t, []string{filepath.Join(repotest.FindRoot(), "deploy", "crd")}).Config
	scheme := runtime.NewScheme()
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	api, err := client.New(config, client.Options{Scheme: scheme})
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]func(*cluster){
		"order": checkOrder, "move": checkMove, "old-version": checkOldVersion, "newer-field": checkNewerField,
	} {
		t.Run(name, func(t *testing.T) {
			c := &cluster{T: t, config: config, api: api, volume: &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: name},
				Spec: v1alpha1.VolumeSpec{Size: resource.MustParse("1Gi"), Replicas: 1, Authentication: v1alpha1.AuthenticationNodes, Share: true}}}
			c.must(api.Create(t.Context(), c.volume))
			c.volume.Status.Share = &v1alpha1.VolumeShare{Address: "address"}
			c.must(api.Status().Update(t.Context(), c.volume))
			c.setSpec(onA + "," + twoClients)
			test(c)
		})
	}
}

// checkOrder: the status lists a client before it is admitted, and until it is cut off.
func checkOrder(c *cluster) {
	c.readOnly.Store(true)
	d := c.follow("a")
	c.awaitNoChange(d, "admits [], status {address   []}")
	c.readOnly.Store(false)
	c.await(d, servesBoth)

	d.busy.Lock()
	c.setSpec(oneFenced)
	time.Sleep(300 * time.Millisecond)
	got := c.describe(d)
	d.busy.Unlock()
	if got != servesBoth {
		c.Errorf("before the client is cut off: %s", got)
	}
	c.await(d, servesOne)
	c.setSpec(`"clients":null`)
	c.await(d, "admits [], status {address pod-a a []}")
}

// checkMove: without its disk a share only cuts clients off, and leaves the status to the next one.
func checkMove(c *cluster) {
	old := c.follow("a")
	c.await(old, servesBoth)
	c.setSpec(`"attachment":null,` + oneFenced)
	c.await(old, "admits [x], status {address pod-a a [x y]}")
	c.setSpec(twoClients)
	c.awaitNoChange(old, "admits [x], status {address pod-a a [x y]}")
	c.setSpec(onA)
	c.await(old, servesBoth)

	next := c.follow("b")
	c.setSpec(`"attachment":{"node":"b","id":"next"}`)
	c.await(next, "admits [x y], status {address pod-b b [x y]}")
	c.await(old, "admits [], status {address pod-b b [x y]}")
}

// checkOldVersion: the last change of a quiet Volume is older than all that a watch can start from.
func checkOldVersion(c *cluster) {
	d := c.follow("a")
	c.await(d, servesBoth)
	c.addStatusField("first")
	c.await(d, servesBoth)
	time.Sleep(3 * time.Second) // the API server ends the old watch
	before := c.requests.Load()
	time.Sleep(3 * retryInterval)
	if n := c.requests.Load() - before; n > 2 {
		c.Errorf("%d requests while nothing changes", n)
	}
	c.setSpec(oneFenced)
	c.await(d, servesOne)
}

// checkNewerField: during an upgrade the status has fields that the share does not know. The
// admission policy refuses a write that drops them.
func checkNewerField(c *cluster) {
	c.addStatusField("newer")
	v := &unstructured.Unstructured{Object: map[string]any{"apiVersion": v1alpha1.GroupVersion.String(), "kind": "Volume"}}
	v.SetName(c.volume.Name)
	c.must(c.api.Status().Patch(c.Context(), v, client.RawPatch(types.MergePatchType, []byte(`{"status":{"newer":"kept"}}`))))
	c.await(c.follow("a"), servesBoth)
	c.must(c.api.Get(c.Context(), client.ObjectKeyFromObject(v), v))
	if got, _, _ := unstructured.NestedString(v.Object, "status", "newer"); got != "kept" {
		c.Errorf("status.newer is %q", got)
	}
}
