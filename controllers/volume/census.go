package volume

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/placement"
)

const (
	// A node gets a replica only if its pods were read within maxAgeToChoose. An older reading can
	// still rule it out, so that waiting claims do not list the pods of all nodes in each pass.
	maxAgeToChoose  = time.Second
	maxAgeToRuleOut = 10 * time.Second
	// maxAgeOfAddresses is longer: a wrong count harms no one else.
	maxAgeOfAddresses = 15 * time.Second
	// plentyOfAddresses is far more than a cluster can have Services.
	plentyOfAddresses = 1 << 18
)

// census remembers what others take of the cluster. It lists the pods of the nodes that are
// chosen, and watches none: the memory of the operator must not grow with other people's pods. What
// Cask has placed since a reading comes from the tally. The zero value is ready; it has no lock.
type census struct {
	nodes map[string]nodeReading

	addressesRead time.Time
	addresses     *int64 // that other Services leave to volumes; nil when unknown
}

// nodeReading is what was on a node at some time.
type nodeReading struct {
	at       time.Time
	requests placement.Requests
	own      map[podID]bool // Cask's pods among them
}

var guardID = podID{role: v1alpha1.RoleGuard}

// readNode lists the pods of a node. The API server answers from its cache, which has an index for
// that; etcd would read the pods of all nodes.
func (c *census) readNode(ctx context.Context, g gatherer, node string) error {
	var pods corev1.PodList
	fromItsCache := &client.ListOptions{Raw: &metav1.ListOptions{ResourceVersion: "0"}}
	if err := g.api.List(ctx, &pods, fromItsCache, client.MatchingFields{"spec.nodeName": node}); err != nil {
		return fmt.Errorf("list the pods of node %s: %w", node, err)
	}
	if c.nodes == nil {
		c.nodes = map[string]nodeReading{}
	}
	c.nodes[node] = sumPods(pods.Items, g.namespace, time.Now())
	return nil
}

func sumPods(pods []corev1.Pod, namespace string, now time.Time) nodeReading {
	reading := nodeReading{at: now, own: map[podID]bool{}}
	for i := range pods {
		pod := &pods[i]
		requests := placement.RequestsOf(pod)
		reading.requests = reading.requests.Plus(requests)
		if l := pod.Labels; pod.Namespace == namespace && requests.Pods > 0 {
			reading.own[podID{l[v1alpha1.LabelVolume], l[v1alpha1.LabelRole], l[v1alpha1.LabelReplica]}] = true
		}
	}
	return reading
}

// readAddresses counts the Service addresses, unless that was done recently.
func (c *census) readAddresses(ctx context.Context, g gatherer, now time.Time) error {
	if now.Sub(c.addressesRead) < maxAgeOfAddresses {
		return nil
	}
	left, err := g.countAddressesForVolumes(ctx)
	unavailable := meta.IsNoMatchError(err) || apierrors.IsNotFound(err) || apierrors.IsForbidden(err) // the API is in Kubernetes 1.33
	if err != nil && !unavailable {
		return fmt.Errorf("count Service addresses: %w", err)
	}
	c.addresses, c.addressesRead = left, now
	return nil
}

// countAddressesForVolumes returns nil if there is no limit that matters.
func (g gatherer) countAddressesForVolumes(ctx context.Context) (*int64, error) {
	var cidrs networkingv1.ServiceCIDRList
	if err := g.api.List(ctx, &cidrs); err != nil {
		return nil, err
	}
	ranges := placement.FindServiceRanges(cidrs.Items)
	left := ranges.Size()
	if ranges == nil || left > plentyOfAddresses {
		return nil, nil
	}
	var addresses networkingv1.IPAddressList
	if err := g.api.List(ctx, &addresses); err != nil {
		return nil, err
	}
	for _, a := range addresses.Items {
		if ranges.Contains(a.Name) && !g.isServiceOfVolume(a.Spec.ParentRef) {
			left--
		}
	}
	return &left, nil
}

func (g gatherer) isServiceOfVolume(ref *networkingv1.ParentReference) bool {
	if ref == nil || ref.Namespace != g.namespace {
		return false
	}
	return strings.HasSuffix(ref.Name, resources.TargetName("")) || strings.Contains(ref.Name, resources.ReplicaName("", ""))
}

// forgetOldReadings drops the readings that can no longer rule a node out.
func (c *census) forgetOldReadings(now time.Time) {
	maps.DeleteFunc(c.nodes, func(_ string, r nodeReading) bool { return now.Sub(r.at) > maxAgeToRuleOut })
}

// sumRoom adds the pods that volumes are to have to those that were read. A node that gets a
// replica also gets a drain guard.
func (c *census) sumRoom(t *tally, settings resources.Settings) Room {
	byRole := map[string]placement.Requests{
		v1alpha1.RoleReplica: requestsOf(settings.ReplicaLimits),
		v1alpha1.RoleTarget:  requestsOf(settings.TargetLimits),
	}
	guard := placement.RequestsOf(&corev1.Pod{Spec: settings.Guard(&corev1.Node{}).Spec.Template.Spec})
	room := Room{Space: maps.Clone(t.space), Loads: map[string]placement.Requests{}}
	for node, reading := range c.nodes {
		load := reading.requests
		for id := range t.pods[node] {
			if !reading.own[id] {
				load = load.Plus(byRole[id.role])
			}
		}
		if !reading.own[guardID] {
			load = load.Plus(guard)
		}
		room.Loads[node] = load
	}
	if c.addresses != nil {
		room.Addresses = new(*c.addresses - t.services)
	}
	return room
}

// listUnreadNodes names the nodes on which a plan needs room, and that were not read since then.
func (c *census) listUnreadNodes(v *v1alpha1.Volume, plan Plan, since time.Time) []string {
	nodes := slices.Clone(plan.roomOn)
	for _, r := range ptr.Deref(plan.Status, v.Status).Replicas {
		if !slices.ContainsFunc(v.Status.Replicas, func(old v1alpha1.VolumeReplica) bool { return old.ID == r.ID }) {
			nodes = append(nodes, r.Node)
		}
	}
	return slices.DeleteFunc(nodes, func(node string) bool { return !c.nodes[node].at.Before(since) })
}
