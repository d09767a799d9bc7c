//go:build e2e && upgrade

package e2e

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/clientcmd"
)

// timeline collects what happens to a volume: the changes of its pods, and the logs of its targets
// and of the attach pods. All nodes of the lab have the test's clock.
type timeline struct {
	pods   typedcorev1.PodInterface
	volume string
	begin  metav1.Time
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu      sync.Mutex
	entries []timelineEntry
}

type timelineEntry struct {
	at        time.Time
	who, what string
}

func recordTimeline(t *testing.T, volume string) *timeline {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	must(t, err)
	core, err := typedcorev1.NewForConfig(config)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	l := &timeline{pods: core.Pods("cask-system"), volume: volume, begin: metav1.Now(), cancel: cancel}
	changes, err := l.pods.Watch(ctx, metav1.ListOptions{LabelSelector: volumePods(volume).labels, ResourceVersion: "0"})
	must(t, err)
	l.wg.Go(func() { l.followPods(ctx, changes) }) // ends with ctx
	return l
}

func (l *timeline) add(at time.Time, pod, what string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, timelineEntry{at, strings.TrimPrefix(pod, l.volume+"-"), what})
}

func (l *timeline) followPods(ctx context.Context, changes watch.Interface) {
	last, followed := map[string]string{}, map[string]bool{}
	for change := range changes.ResultChan() {
		pod, ok := change.Object.(*corev1.Pod)
		if !ok {
			continue
		}
		if stage := stageOf(pod); stage != last[pod.Name] {
			last[pod.Name] = stage
			l.add(time.Now(), pod.Name, "POD "+stage)
		}
		if pod.Labels["cask.storage/role"] == "target" && pod.Status.Phase == corev1.PodRunning && !followed[pod.Name] {
			followed[pod.Name] = true
			l.wg.Go(func() { l.readLog(ctx, pod.Name, corev1.PodLogOptions{Follow: true}) }) // ends with the pod or ctx
		}
	}
}

func stageOf(pod *corev1.Pod) string {
	ready := slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool { return c.Ready })
	switch {
	case pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed:
		return "has ended"
	case pod.DeletionTimestamp != nil:
		return "is being deleted"
	case ready:
		return "is ready"
	case pod.Status.Phase == corev1.PodRunning:
		return "runs"
	case pod.Spec.NodeName != "":
		return "is scheduled to " + pod.Spec.NodeName
	}
	return "is created"
}

func (l *timeline) readLog(ctx context.Context, pod string, options corev1.PodLogOptions) {
	options.Timestamps, options.SinceTime = true, &l.begin
	stream, err := l.pods.GetLogs(pod, &options).Stream(ctx)
	if err != nil {
		l.add(time.Now(), pod, "no log: "+err.Error())
		return
	}
	defer stream.Close()
	for lines := bufio.NewScanner(stream); lines.Scan(); {
		stamp, text, _ := strings.Cut(lines.Text(), " ")
		at, err := time.Parse(time.RFC3339Nano, stamp)
		if err == nil && (strings.HasPrefix(pod, l.volume) || strings.Contains(text, l.volume)) {
			l.add(at, pod, strings.ReplaceAll(text, l.volume, "VOLUME"))
		}
	}
}

// end stops the recording, and returns what happened around a pause, in seconds since it began.
func (l *timeline) end(t *testing.T, from, to time.Time) string {
	t.Helper()
	l.cancel()
	l.wg.Wait()
	for pod := range strings.FieldsSeq(getField(t, attachPodsOn(databaseNode(t)), "{.items[*].metadata.name}")) {
		l.readLog(t.Context(), pod, corev1.PodLogOptions{})
	}
	l.add(from, "client", "LAST COMMIT")
	l.add(to, "client", "NEXT COMMIT")
	slices.SortStableFunc(l.entries, func(a, b timelineEntry) int { return a.at.Compare(b.at) })
	var out strings.Builder
	for _, e := range l.entries {
		if e.at.After(from.Add(-2*time.Second)) && e.at.Before(to.Add(time.Second/2)) {
			fmt.Fprintf(&out, "%+6.2f %-24s %.220s\n", e.at.Sub(from).Seconds(), e.who, e.what)
		}
	}
	return out.String()
}
