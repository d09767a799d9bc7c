package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/internal/rules/attachments"
)

var (
	descPods    = prometheus.NewDesc("cask_pods", "Number of Cask's pods by component and version.", []string{"component", "version"}, nil)
	descRetired = prometheus.NewDesc("cask_retired_attach_pod_volumes", "Number of volumes that an outdated attach pod still serves.",
		[]string{"node", "attach_pod", "version"}, nil)
)

func init() { described = append(described, descPods, descRetired) }

// component is the label of Cask's pods that says what they are.
const component = "app.kubernetes.io/component"

// pods counts those that have not ended. The first container is Cask's own; others can
// be sidecars with versions of their own.
func (w writer) pods(pods []corev1.Pod) {
	type kind struct{ component, version string }
	count := map[kind]int{}
	for _, p := range pods {
		ended := p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
		retired := attachments.IsRetired(&p)
		ours := retired || p.Labels["app.kubernetes.io/name"] == "cask"
		if !ours || ended || len(p.Spec.Containers) == 0 {
			continue
		}
		version := tag(p.Spec.Containers[0].Image)
		count[kind{strings.TrimPrefix(p.Labels[component], "cask-"), version}]++
		if retired {
			w.gauge(descRetired, float64(len(attachments.VolumesKeeping(&p))), p.Spec.NodeName, p.Name, version)
		}
	}
	for k, n := range count {
		w.gauge(descPods, float64(n), k.component, k.version)
	}
}

// tag is that of an image; empty when it has none, or a digest only.
func tag(image string) string {
	image, _, _ = strings.Cut(image, "@")
	i := strings.LastIndexByte(image, ':')
	if i <= strings.LastIndexByte(image, '/') { // none, or the port of the registry
		return ""
	}
	return image[i+1:]
}
