package metrics

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/metrics"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/scheme"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/internal/sys/version"
	"github.com/cask-storage/cask/internal/sys/waittest"
)

// scrape is what Prometheus gets of these objects, one sorted line for each series.
func scrape(t testing.TB, objects ...client.Object) []string {
	t.Helper()
	cache := fake.NewClientBuilder().WithScheme(scheme.New()).WithObjects(objects...).Build()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(&collector{t.Context(), cache})
	return read(t, registry)
}

func read(t testing.TB, registry *prometheus.Registry) []string {
	t.Helper()
	w := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	text, err := io.ReadAll(w.Result().Body)
	if err != nil || w.Code != 200 {
		t.Fatalf("status %d, %v: %s", w.Code, err, text)
	}
	lines := slices.DeleteFunc(strings.Split(strings.TrimSpace(string(text)), "\n"), func(l string) bool { return l == "" || l[0] == '#' })
	slices.Sort(lines)
	return lines
}

// expect compares what is there of the metrics that begin like this.
func expect(t *testing.T, got []string, prefix string, want ...string) {
	t.Helper()
	got = slices.DeleteFunc(slices.Clone(got), func(l string) bool { return !strings.HasPrefix(l, prefix) })
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("%s…\n got %s\nwant %s", prefix, strings.Join(got, "\n     "), strings.Join(want, "\n     "))
	}
}

// volume is one with a replica in each of the states.
func volume(name, state string, replicas ...string) *v1alpha1.Volume {
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: name}}
	v.Spec = v1alpha1.VolumeSpec{Size: resource.MustParse("1Gi"), Replicas: int32(len(replicas)), Consistency: "quorum", Claim: "shop/data"}
	v.Status = v1alpha1.VolumeStatus{State: state, Epoch: 1}
	for i, s := range replicas {
		id := fmt.Sprintf("r%d", i)
		v.Status.Replicas = append(v.Status.Replicas, v1alpha1.VolumeReplica{ID: id, Node: fmt.Sprintf("n%d", i), Pool: "default", State: s})
		v.Status.Voters = append(v.Status.Voters, id)
	}
	for _, c := range reported {
		condition(v, c, "True", "Fine")
	}
	return v
}

func condition(v *v1alpha1.Volume, typ, status, reason string) {
	v.Status.Conditions = slices.DeleteFunc(v.Status.Conditions, func(c metav1.Condition) bool { return c.Type == typ })
	v.Status.Conditions = append(v.Status.Conditions, metav1.Condition{Type: typ, Status: metav1.ConditionStatus(status), Reason: reason})
}

const (
	in  = v1alpha1.ReplicaInSync
	off = v1alpha1.ReplicaOffline
)

// TestVolume: a whole volume, line by line.
func TestVolume(t *testing.T) {
	v := volume("pvc-1", v1alpha1.VolumeDegraded, in, in, off)
	v.Status.Size = ptr.To(resource.MustParse("512Mi")) // it still grows
	condition(v, v1alpha1.ConditionHealthy, "False", "ReplicaOffline")
	condition(v, v1alpha1.ConditionSame, "Unknown", "")
	condition(v, v1alpha1.ConditionSettled, "False", "Changing")
	condition(v, v1alpha1.ConditionDeleting, "False", "Attached")
	expect(t, scrape(t, v), "cask_",
		`cask_replica_state{node="n0",pool="default",replica="r0",state="InSync",volume="pvc-1"} 1`,
		`cask_replica_state{node="n1",pool="default",replica="r1",state="InSync",volume="pvc-1"} 1`,
		`cask_replica_state{node="n2",pool="default",replica="r2",state="Offline",volume="pvc-1"} 1`,
		`cask_volume_condition{condition="Complete",volume="pvc-1"} 1`,
		`cask_volume_condition{condition="Healthy",volume="pvc-1"} 0`,
		`cask_volume_condition{condition="Intact",volume="pvc-1"} 1`,
		`cask_volume_condition{condition="Placed",volume="pvc-1"} 1`,
		`cask_volume_condition{condition="Serving",volume="pvc-1"} 1`,
		`cask_volume_info{claim_namespace="shop",persistentvolumeclaim="data",volume="pvc-1"} 1`,
		`cask_volume_problem{condition="Healthy",reason="ReplicaOffline",volume="pvc-1"} 1`,
		`cask_volume_problem{condition="Settled",reason="Changing",volume="pvc-1"} 1`,
		`cask_volume_size_bytes{volume="pvc-1"} 5.36870912e+08`,
		`cask_volume_spare_replicas{volume="pvc-1"} 0`,
		`cask_volume_spec_replicas{volume="pvc-1"} 3`,
		`cask_volume_state{state="Degraded",volume="pvc-1"} 1`,
	)
}

// TestNotServed: a volume whose first target does not start is down, and one without a
// place has only that problem.
func TestNotServed(t *testing.T) {
	placed, unplaced := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "p"}}, &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "u"}}
	condition(placed, v1alpha1.ConditionPlaced, "True", "Placed")
	condition(unplaced, v1alpha1.ConditionPlaced, "False", "NoPoolMatches")
	expect(t, scrape(t, placed, unplaced), "cask_volume_condition",
		`cask_volume_condition{condition="Placed",volume="p"} 1`,
		`cask_volume_condition{condition="Serving",volume="p"} 0`,
		`cask_volume_condition{condition="Placed",volume="u"} 0`)
}

// TestSpare counts what may fail, not what is in sync.
func TestSpare(t *testing.T) {
	for name, c := range map[string]struct {
		volume *v1alpha1.Volume
		want   int
	}{
		"all in sync":      {volume("v", v1alpha1.VolumeHealthy, in, in, in), 1},
		"one replica":      {volume("v", v1alpha1.VolumeHealthy, in), 0},
		"one of three out": {volume("v", v1alpha1.VolumeDegraded, in, in, off), 0},
		"too few":          {volume("v", v1alpha1.VolumeSuspended, in, off, off), -1},
		"no target":        {volume("v", v1alpha1.VolumeSuspended, in, in, in), -1},
		"not placed":       {volume("v", ""), -1},
	} {
		t.Run(name, func(t *testing.T) {
			expect(t, scrape(t, c.volume), "cask_volume_spare", fmt.Sprintf(`cask_volume_spare_replicas{volume="v"} %d`, c.want))
		})
	}
}

// TestClaims: a claim is text, whatever it contains.
func TestClaims(t *testing.T) {
	for claim, want := range map[string]string{
		"":                `claim_namespace="",persistentvolumeclaim=""`,
		"shop/a/b":        `claim_namespace="shop",persistentvolumeclaim="a/b"`,
		`s/"} 1` + "\n\\": `claim_namespace="s",persistentvolumeclaim="\"} 1\n\\"`,
		"läden/データ":       `claim_namespace="läden",persistentvolumeclaim="データ"`,
		"s/\xff":          `claim_namespace="s",persistentvolumeclaim="` + "\uFFFD" + `"`,
	} {
		v := volume("v", v1alpha1.VolumeHealthy, in)
		v.Spec.Claim = claim
		registry := prometheus.NewRegistry()
		registry.MustRegister(one{v})
		expect(t, read(t, registry), "cask_volume_info", `cask_volume_info{`+want+`,volume="v"} 1`)
	}
}

// one collects a volume that did not come from an API server.
type one struct{ *v1alpha1.Volume }

func (o one) Describe(ch chan<- *prometheus.Desc) { ch <- descInfo }

func (o one) Collect(ch chan<- prometheus.Metric) { writer(ch).volume(o.Volume) }

// TestDeleting: a volume whose pods end on purpose has no problem.
func TestDeleting(t *testing.T) {
	v := volume("v", v1alpha1.VolumeDeleting, in, in, in)
	condition(v, v1alpha1.ConditionServing, "False", "Stopped")
	got := scrape(t, v)
	expect(t, got, "cask_volume_state", `cask_volume_state{state="Deleting",volume="v"} 1`)
	expect(t, got, "cask_volume_condition")
	expect(t, got, "cask_volume_problem")
}

// TestPool: each node of a pool that reports, and the space of those that are ready.
func TestPool(t *testing.T) {
	p := &v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: "fast"}}
	q := resource.MustParse
	for _, name := range []string{"cordoned", "lost", "works"} {
		p.Status.Nodes = append(p.Status.Nodes, v1alpha1.PoolNode{Name: name, Ready: true, Capacity: q("100"), Free: q("60"), Promised: q("50"), Available: q("40")})
	}
	p.Status.Nodes = append(p.Status.Nodes, v1alpha1.PoolNode{Name: "unmounted", Reason: "WrongDirectory"})
	p.Status.Closed = []v1alpha1.ClosedNode{{Name: "cordoned", Reason: v1alpha1.ClosedCordoned}, {Name: "lost", Reason: v1alpha1.ClosedNotReady}}
	got := scrape(t, p)
	expect(t, got, "cask_pool_ready",
		`cask_pool_ready{node="cordoned",pool="fast"} 1`,
		`cask_pool_ready{node="lost",pool="fast"} 0`,
		`cask_pool_ready{node="unmounted",pool="fast"} 0`,
		`cask_pool_ready{node="works",pool="fast"} 1`)
	for name, value := range map[string]int{"capacity": 100, "free": 60, "promised": 50, "available": 40} {
		expect(t, got, "cask_pool_"+name,
			fmt.Sprintf(`cask_pool_%s_bytes{node="cordoned",pool="fast"} %d`, name, value),
			fmt.Sprintf(`cask_pool_%s_bytes{node="works",pool="fast"} %d`, name, value))
	}
}

// pod is one of Cask's.
func pod(name, component string, images ...string) *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.Namespace, Name: name,
		Labels: map[string]string{"app.kubernetes.io/name": "cask", "app.kubernetes.io/component": component}}}
	for _, image := range images {
		p.Spec.Containers = append(p.Spec.Containers, corev1.Container{Image: image})
	}
	return p
}

func TestPods(t *testing.T) {
	ended, other := pod("e", "target", "cask-target:v0"), pod("o", "target", "x:v0")
	ended.Status.Phase = corev1.PodFailed
	other.Labels["app.kubernetes.io/name"] = "shop"
	got := scrape(t, ended, other,
		pod("a", "target", "cask-target:v1"), pod("b", "target", "cask-target:v1"), pod("c", "target", "registry:5000/cask-target:v2@sha256:ab"),
		pod("d", "cask-csi-controller", "registry:5000/cask-csi", "csi-provisioner:v5"), pod("f", "cask-operator", "cask-operator@sha256:ab"))
	expect(t, got, "cask_pods",
		`cask_pods{component="csi-controller",version=""} 1`,
		`cask_pods{component="operator",version=""} 1`,
		`cask_pods{component="target",version="v1"} 2`,
		`cask_pods{component="target",version="v2"} 1`)
}

func TestRetiredAttachPod(t *testing.T) {
	old := pod("old", "cask-attach", "cask-csi:v1")
	old.Spec.NodeName, old.Annotations = "n1", map[string]string{attachments.AnnotationVolumes: "a,b"}
	old.Labels["app.kubernetes.io/name"], old.Labels[attachments.LabelRetired] = "cask-retired", "uid"
	got := scrape(t, old, pod("new", "cask-attach", "cask-csi:v2"))
	expect(t, got, "cask_pods", `cask_pods{component="attach",version="v1"} 1`, `cask_pods{component="attach",version="v2"} 1`)
	expect(t, got, "cask_retired", `cask_retired_attach_pod_volumes{attach_pod="old",node="n1",version="v1"} 2`)
}

// TestSeries: docs/metrics.md says how many series a volume of three replicas has.
func TestSeries(t *testing.T) {
	if got := len(scrape(t, volume("v", v1alpha1.VolumeHealthy, in, in, in))); got != 14 {
		t.Errorf("%d series: correct the number in docs/metrics.md", got)
	}
}

// built is the metric of this process.
var built = fmt.Sprintf("cask_build_info{component=\"operator\",version=%q} 1", version.String())

// TestRegistration: the metrics are there while the manager runs them, and not after.
func TestRegistration(t *testing.T) {
	registry := prometheus.NewRegistry()
	r := registration{registry: registry, collector: func(context.Context) prometheus.Collector { return version.Collector("operator") }}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- r.Start(ctx) }() // ends with cancel
	waittest.For(t, "the metrics are registered", func() bool { return len(read(t, registry)) > 0 })
	expect(t, read(t, registry), "", built)
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	expect(t, read(t, registry), "")
}

// TestSetup: an operator that leads has both kinds of metrics.
func TestSetup(t *testing.T) {
	mgr, err := ctrl.NewManager(&rest.Config{}, manager.Options{
		Scheme: scheme.New(), Metrics: server.Options{BindAddress: "0"},
		NewClient: func(*rest.Config, client.Options) (client.Client, error) {
			return fake.NewClientBuilder().WithScheme(scheme.New()).WithObjects(volume("v", v1alpha1.VolumeHealthy, in)).Build(), nil
		},
	})
	if err == nil {
		err = Setup(mgr)
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- mgr.Start(ctx) }() // ends with cancel
	registry := metrics.Registry.(*prometheus.Registry)
	waittest.For(t, "the Volume has metrics", func() bool { return strings.Contains(strings.Join(read(t, registry), "\n"), "cask_volume_info") })
	got := read(t, registry)
	expect(t, got, "cask_volume_spec", `cask_volume_spec_replicas{volume="v"} 1`)
	expect(t, got, "cask_build_info", built)
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// broken is a cache that is not filled.
type broken struct{ client.Reader }

func (broken) List(context.Context, client.ObjectList, ...client.ListOption) error {
	return context.DeadlineExceeded
}

// TestNoCache: the other metrics of the operator stay.
func TestNoCache(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(&collector{t.Context(), broken{}}, version.Collector("operator"))
	expect(t, read(t, registry), "", built)
}

// cache is one that hands out what it has, as the manager's does.
type cache struct {
	client.Reader
	volumes []v1alpha1.Volume
}

func (c cache) List(_ context.Context, list client.ObjectList, _ ...client.ListOption) error {
	if l, ok := list.(*v1alpha1.VolumeList); ok {
		l.Items = c.volumes
	}
	return nil
}

// BenchmarkScrape has 1000 volumes of three replicas.
func BenchmarkScrape(b *testing.B) {
	var c cache
	for i := range 1000 {
		c.volumes = append(c.volumes, *volume(fmt.Sprint("pvc-", i), v1alpha1.VolumeHealthy, in, in, in))
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(&collector{b.Context(), c})
	for b.Loop() {
		if n := len(read(b, registry)); n != 14000 {
			b.Fatal(n)
		}
	}
}
