package placement

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestRequestsOf(t *testing.T) {
	asking := func(cpu, memory string) corev1.Container {
		return corev1.Container{Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{"cpu": resource.MustParse(cpu), "memory": resource.MustParse(memory)}}}
	}
	spec := corev1.PodSpec{InitContainers: []corev1.Container{asking("1", "1Mi")}, Containers: []corev1.Container{asking("10m", "2Mi"), asking("10m", "3Mi")}}
	for phase, want := range map[corev1.PodPhase]Requests{
		corev1.PodPending: {1, 1000, 5 * mib}, corev1.PodRunning: {1, 1000, 5 * mib}, corev1.PodSucceeded: {}, corev1.PodFailed: {},
	} {
		if got := RequestsOf(&corev1.Pod{Spec: spec, Status: corev1.PodStatus{Phase: phase}}); got != want {
			t.Errorf("%s: %+v, want %+v", phase, got, want)
		}
	}
}

func TestLacking(t *testing.T) {
	node := corev1.ResourceList{"pods": resource.MustParse("10"), "cpu": resource.MustParse("1"), "memory": resource.MustParse("100")}
	for name, c := range map[string]struct {
		allocatable   corev1.ResourceList
		load, further Requests
		want          string
	}{
		"exactly enough":  {node, Requests{8, 990, 90}, Requests{2, 10, 10}, ""},
		"one pod more":    {node, Requests{9, 990, 90}, Requests{2, 10, 10}, "pod slots"},
		"all of them":     {node, Requests{9, 991, 91}, Requests{2, 10, 10}, "pod slots,memory,CPU"},
		"not requested":   {node, Requests{1, 2000, 0}, Requests{1, 0, 10}, ""},
		"nothing is said": {nil, Requests{9, 991, 91}, Requests{2, 10, 10}, ""},
	} {
		if got := strings.Join(Lacking(c.allocatable, c.load, c.further), ","); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestServiceRanges(t *testing.T) {
	cidr := func(name string, ranges ...string) networkingv1.ServiceCIDR {
		return networkingv1.ServiceCIDR{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: networkingv1.ServiceCIDRSpec{CIDRs: ranges}}
	}
	first, deleted := cidr("kubernetes", "10.0.0.0/24"), cidr("old", "10.1.0.0/24")
	deleted.DeletionTimestamp = &metav1.Time{}
	for name, c := range map[string]struct {
		cidrs      []networkingv1.ServiceCIDR
		size       int64
		has, lacks string
	}{
		"one":           {[]networkingv1.ServiceCIDR{first}, 254, "10.0.0.7", "10.1.0.7"},
		"added":         {[]networkingv1.ServiceCIDR{first, cidr("more", "10.1.0.0/28")}, 268, "10.1.0.7", "10.1.0.17"},
		"overlapping":   {[]networkingv1.ServiceCIDR{first, cidr("more", "10.0.0.0/23"), cidr("again", "10.0.0.0/23")}, 510, "10.0.1.7", "10.0.2.7"},
		"being deleted": {[]networkingv1.ServiceCIDR{first, deleted}, 254, "10.0.0.7", "10.1.0.7"},
		"IPv4 first":    {[]networkingv1.ServiceCIDR{cidr("kubernetes", "10.0.0.0/24", "fd00::/64")}, 254, "10.0.0.7", "fd00::7"},
		"IPv6 first":    {[]networkingv1.ServiceCIDR{cidr("kubernetes", "fd00::/64", "10.0.0.0/24")}, 1<<32 - 1, "fd00::7", "10.0.0.7"},
	} {
		if r := FindServiceRanges(c.cidrs); r.Size() != c.size || !r.Contains(c.has) || r.Contains(c.lacks) {
			t.Errorf("%s: %v with %d addresses, want %d", name, r, r.Size(), c.size)
		}
	}
	if r := FindServiceRanges([]networkingv1.ServiceCIDR{cidr("more", "10.1.0.0/28")}); r != nil {
		t.Errorf("without the default ServiceCIDR: %v", r)
	}
}
