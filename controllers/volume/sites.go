package volume

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/nodes"
	"github.com/cask-storage/cask/internal/rules/placement"
)

// matchingPools are the pools a volume may use, or why there is none.
func matchingPools(v *v1alpha1.Volume, pools []v1alpha1.StoragePool) ([]v1alpha1.StoragePool, error) {
	wanted, err := describeWantedPools(v)
	if err != nil {
		return nil, err
	}
	var matching []v1alpha1.StoragePool
	var others []string
	for _, p := range pools {
		switch exclusion := placement.Exclusion(&v.Spec, &p); {
		case !placement.Selects(&v.Spec, &p):
			others = append(others, fmt.Sprintf("%s (labels: %s)", p.Name, labelsOf(p)))
		case exclusion != "":
			others = append(others, p.Name+" ("+exclusion+")")
		case p.DeletionTimestamp != nil:
			others = append(others, p.Name+" (being deleted)")
		default:
			matching = append(matching, p)
		}
	}
	if len(matching) > 0 {
		return matching, nil
	}
	there := "there is none"
	if len(others) > 0 {
		slices.Sort(others)
		there = "there is only " + strings.Join(others, ", ")
	}
	return nil, &Unplaced{ReasonNoPoolMatches, fmt.Sprintf(
		"volume %s needs a StoragePool %s, but %s; create one, or correct the StorageClass", v.Name, wanted, there)}
}

// describeWantedPools says which pools a volume asks for.
func describeWantedPools(v *v1alpha1.Volume) (string, error) {
	if v.Spec.Pool != "" {
		return "named " + v.Spec.Pool, nil
	}
	if v.Spec.PoolSelector == nil {
		return "of any name", nil
	}
	sel, err := metav1.LabelSelectorAsSelector(v.Spec.PoolSelector)
	if err != nil {
		return "", &Unplaced{ReasonNoPoolMatches, fmt.Sprintf("volume %s: poolSelector: %v; correct the StorageClass", v.Name, err)}
	}
	return "with labels " + sel.String(), nil
}

func labelsOf(p v1alpha1.StoragePool) string {
	if len(p.Labels) == 0 {
		return "none"
	}
	return labels.Set(p.Labels).String()
}

// listSites lists where replicas could go: each reported node of each pool, and
// each selected node that reports nothing, with the reason it is unfit.
func (p *pass) listSites(pools []v1alpha1.StoragePool) ([]Site, error) {
	var all []Site
	for _, pool := range pools {
		selector, err := nodes.Selector(&pool)
		if err != nil {
			return nil, err
		}
		for _, n := range p.Nodes {
			if selector.Matches(labels.Set(n.Labels)) {
				all = append(all, p.splitByDisk(&pool, p.siteOf(&pool, &n))...)
			}
		}
	}
	return all, nil
}

// reportTime is how long the IO container of a new pool or node may take to
// report.
const reportTime = time.Minute

func (p *pass) siteOf(pool *v1alpha1.StoragePool, n *corev1.Node) Site {
	site := Site{Node: n.Name, Pool: pool.Name, Zone: n.Labels[corev1.LabelTopologyZone], Short: p.findShortage(n)}
	closed := nodes.Closed(n, ptr.Deref(p.settings.Tolerating(*pool).VolumeTolerations, nil))
	if closed != nil {
		site.Unfit = closed.Message
	}
	i := slices.IndexFunc(pool.Status.Nodes, func(e v1alpha1.PoolNode) bool { return e.Name == n.Name })
	if i < 0 {
		site.Unfit = cmp.Or(site.Unfit, "has no report from pool "+pool.Name)
		site.Coming = closed == nil && (p.Now.Sub(pool.CreationTimestamp.Time) < reportTime || p.Now.Sub(n.CreationTimestamp.Time) < reportTime)
		return site
	}
	e := pool.Status.Nodes[i]
	if !e.Ready {
		site.Unfit = cmp.Or(site.Unfit, strings.TrimSpace(fmt.Sprintf("is not ready in pool %s: %s %s", pool.Name, e.Reason, e.Message)))
	}
	site.Away = e.Ready && closed != nil && closed.Reason != v1alpha1.ClosedTainted
	return site
}

// splitByDisk divides the site of a node into those of its disks, and finds their space.
func (p *pass) splitByDisk(pool *v1alpha1.StoragePool, node Site) (all []Site) {
	e, _ := poolNode(pool, node.Node)
	ids := []string{""}
	if pool.Spec.Devices != nil {
		ids = nil
	}
	for _, d := range e.AllDisks() {
		if d.Open() {
			ids = append(ids, d.ID)
		}
	}
	for _, id := range ids {
		if s, on := node, e.On(id); !pool.Evacuates(s.Node, id) {
			s.Disk = id
			placed := p.Room.Space[Location{s.Node, s.Pool, id}] + placedOn(p.Others, s)
			s.Available = on.Available.Value() - max(0, placed-on.Promised.Value())
			all = append(all, s)
		}
	}
	if all == nil {
		node.Unfit, node.Away = cmp.Or(node.Unfit, "is evacuated or has no healthy disk in pool "+pool.Name), false
		return []Site{node}
	}
	return all
}

// missesReplicas reports whether a volume has fewer replicas than it is to have.
func missesReplicas(v *v1alpha1.Volume) bool {
	staying := 0
	for _, r := range v.Status.Replicas {
		if r.Leaving == "" {
			staying++
		}
	}
	return staying < int(v.Spec.Replicas)
}

// placedOn sums the extents of the replicas that have a place on a site,
// whether they have been made yet or not.
func placedOn(volumes []v1alpha1.Volume, s Site) int64 {
	var sum int64
	for _, v := range volumes {
		for _, r := range v.Status.Replicas {
			if r.Node == s.Node && r.Pool == s.Pool && r.Disk == s.Disk && !r.Released {
				sum += spaceOf(&v, r)
			}
		}
	}
	return sum
}

func nodeReady(n *corev1.Node) bool { return nodes.Ready(n) }
