package scale

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

var (
	volumeCounts = flag.String("volumes", "10", "numbers of volumes of TestGrowth, such as 100,1000; each gets a new cluster")
	nodeCount    = flag.Int("nodes", 4, "number of nodes of TestGrowth; each has room for 25 volumes")
	restTime     = flag.Duration("rest", time.Second, "how long TestGrowth watches the cluster at rest; asleep, a sixth of that")
)

// busyNode has the applications of a tenth of the volumes, and dies.
const busyNode = "node0"

// figures are the costs of one step.
type figures struct {
	step string
	cost
	took         time.Duration
	cpu          time.Duration // of the operator
	memory       int64         // the peak of the operator
	driverMemory int64
}

// TestGrowth takes clusters of several sizes through the same steps.
func TestGrowth(t *testing.T) {
	var previous []figures
	var previousSize int
	for field := range strings.FieldsFuncSeq(*volumeCounts, func(r rune) bool { return r == ',' || r == ' ' }) {
		size, err := strconv.Atoi(field)
		if err != nil || size < 10 || size <= previousSize || *nodeCount < max(4, size/25) {
			t.Fatalf("-volumes %q -nodes %d: want rising numbers from 10, such as 100,1000, and a node for each 25 volumes, at least 4", *volumeCounts, *nodeCount)
		}
		var r run
		if !t.Run(field, func(t *testing.T) { r.play(t, size) }) {
			return
		}
		t.Logf("%d volumes on %d nodes:\n%s", size, *nodeCount, formatTable(r.figures))
		for _, fault := range r.faults {
			t.Errorf("%d volumes: %s", size, fault)
		}
		// Timing decides how many events share a pass, so there is a margin.
		for i, small := range previous {
			if large := r.figures[i]; large.total*previousSize > 2*max(small.total, previousSize)*size {
				t.Errorf("%s: %d requests with %d volumes, but %d with %d", small.step, small.total, previousSize, large.total, size)
			}
		}
		previous, previousSize = r.figures, size
	}
}

func formatTable(all []figures) string {
	table := "| Step | Time | Requests | Writes | Read | Operator: CPU | Operator: memory | CSI controller: memory |\n|---|--:|--:|--:|--:|--:|--:|--:|\n"
	for _, f := range all {
		table += fmt.Sprintf("| %s | %.0f s | %d | %d | %.1f MiB | %.1f s | %d MiB | %d MiB |\n",
			f.step, f.took.Seconds(), f.total, f.writes, float64(f.bytes)/(1<<20), f.cpu.Seconds(), f.memory>>20, f.driverMemory>>20)
	}
	return table
}

// run is one cluster of TestGrowth.
type run struct {
	*cluster
	size       int
	used, idle []string // volumes: those of busyNode, and the others
	figures    []figures
	faults     []string
}

func (r *run) play(t *testing.T, size int) {
	slots := slices.Repeat([]int{110}, *nodeCount)
	slots[0] = 110 + size/5
	r.cluster, r.size = newCluster(t, forSleep, slots...), size
	if size > 50 { // the API server's own range has 254 addresses
		r.must(r.api.Create(t.Context(), &networkingv1.ServiceCIDR{ObjectMeta: metav1.ObjectMeta{Name: "more"}, Spec: networkingv1.ServiceCIDRSpec{CIDRs: []string{"10.96.0.0/16"}}}))
	}
	r.awaitSilence()
	r.traffic.take()

	r.measure("create", r.create)
	r.measure("attach a tenth", r.attachToBusyNode)
	r.operator.stop()
	r.startOperator()
	if f := r.measure("the operator restarts", r.awaitPasses); f.writes > 0 {
		r.failLater("a restart of the operator has caused %d writes", f.writes)
	}
	// A pass reads two Secrets. Each volume has one every two minutes at most, and none for a report.
	if f, most := r.measure("at rest", func() { r.rest(*restTime) }), 2*size*(1+int(*restTime/(2*time.Minute))); f.writes > 0 || f.total > most {
		r.failLater("at rest: %d writes and %d requests, want none and at most %d", f.writes, f.total, most)
	}
	r.measure("a node dies", r.failOver)
	r.measure("the node returns", r.recoverNode)
	r.measure("nine tenths fall asleep", r.fallAsleep)
	if f, most := r.measure("at rest, asleep", func() { r.rest(*restTime / 6) }), 2*len(r.used)*(1+int(*restTime/(2*time.Minute))); f.writes > 0 || f.total > most {
		r.failLater("asleep: %d writes and %d requests, want none and at most %d", f.writes, f.total, most)
	}
	r.measure("a tenth wake at once", func() { r.attach(r.idle[:len(r.used)], r.otherNode) })
}

// measure returns the costs of some work, until all is at rest again.
func (r *run) measure(step string, work func()) figures {
	r.Helper()
	began, cpu := time.Now(), r.operator.cpuTime()
	work()
	f := figures{step: step, took: time.Since(began)}
	r.awaitSilence()
	r.fetch("/metrics") // as Prometheus does
	f.cost, f.cpu = r.traffic.take(), r.operator.cpuTime()-cpu
	f.memory, f.driverMemory = r.operator.takePeakMemory(), r.driver.takePeakMemory()
	r.figures = append(r.figures, f)
	r.Logf("%s%v", formatTable([]figures{f})[len(formatTable(nil)):], f.requests)
	r.must(os.WriteFile(filepath.Join(r.ArtifactDir(), strings.ReplaceAll(step, " ", "-")+".heap"), []byte(r.fetch("/debug/pprof/heap")), 0o600))
	r.checkMemory("operator", f.memory)
	r.checkMemory("controller", f.driverMemory)
	return f
}

// failLater lets the run go on, so that it has all figures. A wait would end after Errorf.
func (r *run) failLater(format string, args ...any) {
	r.faults = append(r.faults, fmt.Sprintf(format, args...))
}

func (r *run) checkMemory(container string, peak int64) {
	limit := r.containers[container].Resources.Limits[corev1.ResourceMemory]
	if peak > limit.Value() {
		r.failLater("container %s has used %d MiB, more than its limit of %s", container, peak>>20, &limit)
	}
}

// fetch returns a page of the operator.
func (r *run) fetch(path string) string {
	answer, err := http.Get("http://" + r.metricsAddress + path)
	r.must(err)
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)
	r.must(err)
	return string(page)
}

// otherNode spreads numbers over all nodes but busyNode.
func (r *run) otherNode(i int) string { return r.nodes[1+i%(len(r.nodes)-1)] }

// create makes claims in batches, so that each size has as many under way.
func (r *run) create() {
	for r.claims < r.size {
		r.claim(min(r.size-r.claims, provisionerWorkers), func(i int) string {
			if i%10 == 0 {
				return busyNode
			}
			return r.otherNode(i)
		})
		r.awaitServing(r.claims)
	}
	r.awaitAvailable()
	for _, v := range list(r.cluster, &v1alpha1.VolumeList{}).Items {
		if v.Spec.PreferredNode == busyNode {
			r.used = append(r.used, v.Name)
		} else {
			r.idle = append(r.idle, v.Name)
		}
	}
}

func (r *run) attachToBusyNode() {
	r.attach(r.used, func(int) string { return busyNode })
	n := nodeNamed(busyNode)
	for _, name := range r.used {
		n.Status.VolumesInUse = append(n.Status.VolumesInUse, corev1.UniqueVolumeName("kubernetes.io/csi/"+v1alpha1.DriverName+"^"+name))
	}
	r.must(r.api.Status().Patch(r.Context(), n, client.MergeFrom(nodeNamed(busyNode))))
	r.await("targets that follow their pods", len(r.used), func() int {
		return r.countVolumes(func(v *v1alpha1.Volume) bool {
			return v.Status.Target.Attachment != "" && v.Status.Target.Node == busyNode
		})
	})
	r.awaitAvailable()
}

// rest lets all nodes send heartbeats and report less free space, every 10 seconds.
func (r *run) rest(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		r.written += 1 << 30
		for _, node := range r.nodes {
			r.reportNode(node, corev1.ConditionTrue)
		}
		r.stepPools()
		<-time.After(min(time.Until(end), 10*time.Second))
	}
}

// awaitPasses waits until a new operator has read the Secrets of all volumes.
func (r *run) awaitPasses() {
	r.await("Secrets that were read", 2*r.size, func() int { return r.traffic.count("operator GET secrets") })
}

// failOver ends when all volumes serve, and those of the node are attached to other nodes.
func (r *run) failOver() {
	r.killNode(busyNode)
	r.awaitServing(r.size)
	r.await("fenced volumes", len(r.used), func() int {
		var n corev1.Node
		r.must(r.cached.Get(r.Context(), client.ObjectKey{Name: busyNode}, &n))
		return len(r.used) - len(n.Status.VolumesInUse)
	})
	r.detach(r.used, busyNode)
	r.attach(r.used, r.otherNode)
}

func (r *run) recoverNode() {
	r.reviveNode()
	r.await("healthy volumes", r.size, func() int {
		return r.countVolumes(func(v *v1alpha1.Volume) bool { return v.Status.State == v1alpha1.VolumeHealthy })
	})
}

// fallAsleep ends when only the volumes in use have Deployments and pods.
func (r *run) fallAsleep() {
	for _, name := range r.idle {
		r.patch(&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: name}}, `{"spec":{"sleepAfter":"10s"}}`)
	}
	ofVolumes := client.HasLabels{v1alpha1.LabelVolume}
	r.await("objects that are gone", 11*len(r.idle), func() int { // a volume keeps one of its four Services
		return 12*r.size - len(list(r.cluster, &appsv1.DeploymentList{}, ofVolumes).Items) -
			len(list(r.cluster, &corev1.PodList{}, ofVolumes).Items) - len(list(r.cluster, &corev1.ServiceList{}, ofVolumes).Items)
	})
}
