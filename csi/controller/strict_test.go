package controller

import (
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/identity"
)

var longNode = strings.Repeat("n", 70)

func onNode(node string) *csi.Topology {
	return &csi.Topology{Segments: map[string]string{identity.TopologyKey: identity.TopologyValue(node)}}
}

// strictFixture has a claim for which the scheduler has selected a node, if that is not empty.
func strictFixture(t *testing.T, selected string, more ...client.Object) fixture {
	t.Helper()
	pool := &v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: "pool"}}
	for node, available := range map[string]string{"full": "1Mi", "a": "10Gi", "b": "20Gi", longNode: "10Gi"} {
		pool.Status.Nodes = append(pool.Status.Nodes, v1alpha1.PoolNode{Name: node, Ready: true, Available: resource.MustParse(available)})
	}
	pvc := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "data", Annotations: map[string]string{annotationSelectedNode: selected}}}
	return newFixture(t, append(more, pool, pvc)...)
}

func strictRequest(preferred ...string) *csi.CreateVolumeRequest {
	q := createRequest(map[string]string{"locality": "strict", "csi.storage.k8s.io/pvc/namespace": "ns", "csi.storage.k8s.io/pvc/name": "data"})
	q.AccessibilityRequirements = &csi.TopologyRequirement{}
	for _, node := range preferred {
		q.AccessibilityRequirements.Preferred = append(q.AccessibilityRequirements.Preferred, onNode(node))
	}
	return q
}

// strictOn is a strict volume. With a reason it is not placed.
func strictOn(node, reason string) *v1alpha1.Volume {
	return made(func(v *v1alpha1.Volume) {
		v.Spec.Locality, v.Spec.Replicas, v.Spec.PreferredNode = v1alpha1.LocalityStrict, 1, node
		if reason != "" {
			v.Status.Conditions[0].Status, v.Status.Conditions[0].Reason = metav1.ConditionFalse, reason
		}
	})
}

func TestStrictChoosesNode(t *testing.T) {
	const refused = "InsufficientCapacity"
	for title, c := range map[string]struct {
		selected  string
		preferred []string
		earlier   *v1alpha1.Volume
		want      string // empty: no Volume
		code      codes.Code
	}{
		"the pod's node":           {"a", []string{"a", "b"}, nil, "a", codes.Unavailable}, // there is no operator
		"the pod's node is full":   {"full", []string{"full", "a"}, nil, "", codes.ResourceExhausted},
		"it is in no pool":         {"diskless", []string{"diskless", "a"}, nil, "", codes.ResourceExhausted},
		"immediate":                {"", []string{"diskless", "full", longNode, "a"}, nil, longNode, codes.Unavailable},
		"no allowed node has room": {"", []string{"full"}, nil, "", codes.ResourceExhausted},
		"no topology":              {"", nil, nil, "a", codes.Unavailable},
		"placed before":            {"b", []string{"b"}, strictOn("full", ""), "full", codes.OK},
		"the operator refuses":     {"a", []string{"a"}, strictOn("a", refused), "", codes.ResourceExhausted},
		"refused, and now full":    {"full", []string{"full"}, strictOn("full", refused), "", codes.ResourceExhausted},
		"immediate, refused":       {"", []string{"a", "b"}, strictOn("a", refused), "b", codes.Unavailable},
		"immediate, all are full":  {"", []string{"full"}, strictOn("full", refused), "", codes.ResourceExhausted},
		"it may have data":         {"b", []string{"b"}, strictOn("a", v1alpha1.ReasonPlacementLost), "a", codes.Unavailable},
		"it waits for its source":  {"b", []string{"b"}, strictOn("a", "WaitsForSource"), "a", codes.Unavailable},
	} {
		t.Run(title, func(t *testing.T) {
			var objects []client.Object
			if c.earlier != nil {
				objects = append(objects, c.earlier)
			}
			f := strictFixture(t, c.selected, objects...)
			r, err := f.CreateVolume(t.Context(), strictRequest(c.preferred...))
			f.wantError(err, c.code)
			if v, _ := f.volume(); v.PinnedNode() != c.want {
				t.Errorf("the volume is on %q, want %q", v.PinnedNode(), c.want)
			}
			if got := r.GetVolume().GetAccessibleTopology(); err == nil && (len(got) != 1 || got[0].GetSegments()[identity.TopologyKey] != c.want) {
				t.Errorf("the topology is %v", got)
			}
		})
	}
}

func TestOnlyStrictHasCapacityByNode(t *testing.T) {
	f := strictFixture(t, "")
	capacity := func(locality, node string) int64 {
		r, err := f.GetCapacity(t.Context(), &csi.GetCapacityRequest{Parameters: map[string]string{"locality": locality, "replicas": "1"}, AccessibleTopology: onNode(node)})
		f.wantError(err, codes.OK)
		return r.GetAvailableCapacity()
	}
	a, b := capacity("strict", "a"), capacity("strict", "b")
	if a == 0 || b <= a || capacity("strict", longNode) != a || capacity("strict", "diskless") != 0 || capacity("target", "diskless") != b {
		t.Errorf("the capacity is wrong; a has %d, b has %d", a, b)
	}
}

func TestSharedCopyIsNotStrict(t *testing.T) {
	q := strictRequest("a")
	q.VolumeCapabilities[0].AccessMode.Mode = csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY
	q.VolumeContentSource = &csi.VolumeContentSource{}
	if w, err := parseCreate(q); err != nil || w.object().PinnedNode() != "" {
		t.Errorf("spec %+v, error %v", w.spec, err)
	}
}

// A volume that waits for its turn fits on its node, so its pod must not be scheduled again.
func TestQueuedVolumeIsNotRefused(t *testing.T) {
	for reason, want := range map[string]bool{
		v1alpha1.ReasonQueued: false, "WaitsForSource": false, "OfALaterRelease": false,
		"InsufficientCapacity": true, "InsufficientResources": true, "MoreReplicasThanNodes": true, "NoPoolMatches": true, "NoServiceAddresses": true,
	} {
		v := &v1alpha1.Volume{Spec: v1alpha1.VolumeSpec{Locality: v1alpha1.LocalityStrict, PreferredNode: "a"}}
		v.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionPlaced, Status: metav1.ConditionFalse, Reason: reason}}
		if got := isRefusedByNode(v); got != want {
			t.Errorf("%s: refused is %v", reason, got)
		}
	}
}
