package volume

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/placement"
)

// The reasons of a Placed condition.
const (
	ReasonPlaced                = "Placed"
	ReasonNoPoolMatches         = v1alpha1.ReasonNoPoolMatches
	ReasonMoreReplicasThanNodes = v1alpha1.ReasonMoreReplicasThanNodes
	ReasonInsufficientCapacity  = v1alpha1.ReasonInsufficientCapacity
	ReasonInsufficientResources = v1alpha1.ReasonInsufficientResources
	ReasonNoServiceAddresses    = v1alpha1.ReasonNoServiceAddresses
	ReasonServiceRefused        = v1alpha1.ReasonServiceRefused
)

// ExtentSize is what a replica of a volume of so many bytes takes of its pool.
func ExtentSize(volume int64) int64 { return placement.Extent(volume) }

// Site is one node's part of one pool, or one disk of it, as a place for a replica.
type Site struct {
	Node, Pool, Zone string
	Disk             string // in a pool of devices
	Available        int64  // bytes that can still be reserved
	Unfit            string // why no replica may come here now; empty when one may
	Away             bool   // Unfit is temporary: the node is in maintenance, or was lost
	Coming           bool   // the node is new and about to report what it has
	Short            string // what the node lacks for the pods, such as "pod slots"; empty when nothing
}

// usable is the size of the largest extent that can come here. A node that is short of something
// is like a full one: it does not count as missing, so no volume begins without it.
func (s Site) usable() int64 {
	if s.Short != "" {
		return -1
	}
	return s.Available
}

// Demand is what is to be placed.
type Demand struct {
	Volume    string
	Size      string // of the volume, as its user wrote it
	Replicas  int
	Least     int             // so many are enough to begin with; 0: all
	Extent    int64           // bytes on each site
	Preferred string          // node that gets a replica if it can
	Zones     string          // as in the Volume's spec: local wants most in one zone
	Beside    []Site          // that have a replica already
	Failed    []Site          // where a replica could not be built
	Avoid     map[string]bool // nodes to take last
	Node      string          // the only node to take, if not empty
	Pool      string          // with Node: the only pool to take, if not empty
}

// Unplaced says why a volume has no place; nothing was decided then.
type Unplaced struct {
	Reason, Message string
}

func (u *Unplaced) Error() string { return u.Message }

// Place picks a site for each replica: no two on one node, the preferred node
// first, in as many zones as there are -- or, for zones: local, more than half in
// one -- then where most is free. Where nodes are missing it places fewer, but
// never fewer than d.Least.
func Place(d Demand, sites []Site) ([]Site, error) {
	best := bestPerNode(d.markUnfitSites(sites))
	if d.Least == 0 || slices.ContainsFunc(best, func(s Site) bool { return s.Coming }) {
		d.Least = d.Replicas
	}
	d.Least = min(d.Least, d.Replicas)
	if sumRoom(best).Extent(d.Replicas, d.Least) < d.Extent {
		return nil, explainUnplaced(d, best)
	}
	fit := slices.DeleteFunc(slices.Clone(best), func(s Site) bool { return s.Unfit != "" || s.usable() < d.Extent })
	placed := slices.Clone(d.Beside)
	for len(placed) < len(d.Beside)+d.Replicas && len(fit) > 0 {
		next := slices.MinFunc(fit, func(a, b Site) int {
			return cmp.Or(
				first(!d.Avoid[a.Node], !d.Avoid[b.Node]),
				first(a.Node == d.Preferred, b.Node == d.Preferred),
				d.rankZone(placed, a.Zone)-d.rankZone(placed, b.Zone),
				cmp.Compare(b.Available, a.Available),
				cmp.Compare(a.Node, b.Node))
		})
		placed = append(placed, next)
		fit = slices.DeleteFunc(fit, func(s Site) bool { return s.Node == next.Node })
	}
	return placed[len(d.Beside):], nil
}

// sumRoom is what is available on the sites that can have replicas.
func sumRoom(best []Site) placement.Room {
	var r placement.Room
	for _, s := range best {
		switch {
		case s.Unfit == "":
			r.Open = append(r.Open, s.usable())
		case s.Away:
			r.Away = append(r.Away, s.usable())
		}
	}
	return r
}

// markUnfitSites marks the sites that cannot be taken for this demand.
func (d Demand) markUnfitSites(sites []Site) []Site {
	sites = slices.Clone(sites)
	for i := range sites {
		s := &sites[i]
		switch {
		case slices.ContainsFunc(d.Beside, func(b Site) bool { return b.Node == s.Node }):
			s.Unfit, s.Away, s.Coming = "already has a replica of this volume", false, false
		case slices.ContainsFunc(d.Failed, func(f Site) bool { return f.Node == s.Node && f.Pool == s.Pool && f.Disk == s.Disk }):
			s.Unfit, s.Away = cmp.Or(s.Unfit, "could not build a replica of this volume in pool "+s.Pool), false
		case d.Zones != "" && s.Zone == "":
			s.Unfit, s.Away = cmp.Or(s.Unfit, "has no label "+corev1.LabelTopologyZone), false
		}
	}
	return sites
}

// rankZone ranks a zone for the next replica. Lower is better.
func (d Demand) rankZone(placed []Site, zone string) int {
	n := inZone(placed, zone)
	if d.Zones == zonesLocal && len(placed) > 0 && zone == placed[0].Zone && n <= (len(d.Beside)+d.Replicas)/2 {
		return -1
	}
	return n
}

// zonesLocal is spec.zones of a volume that acknowledges in one zone.
const zonesLocal = "local"

func inZone(placed []Site, zone string) int {
	n := 0
	for _, s := range placed {
		if s.Zone == zone {
			n++
		}
	}
	return n
}

// bestPerNode keeps one site for each node, the fit one with most available,
// ordered by node.
func bestPerNode(sites []Site) []Site {
	byNode := map[string]Site{}
	for _, s := range sites {
		old, ok := byNode[s.Node]
		if !ok || isBetterSite(s, old) {
			byNode[s.Node] = s
		}
	}
	var best []Site
	for _, s := range byNode {
		best = append(best, s)
	}
	slices.SortFunc(best, func(a, b Site) int { return cmp.Compare(a.Node, b.Node) })
	return best
}

func isBetterSite(a, b Site) bool {
	if (a.Unfit == "") != (b.Unfit == "") {
		return a.Unfit == ""
	}
	return cmp.Or(cmp.Compare(b.Available, a.Available), cmp.Compare(a.Pool, b.Pool)) < 0
}

// explainUnplaced explains, node by node, why there is no place.
func explainUnplaced(d Demand, best []Site) *Unplaced {
	var eligible int
	var why []string
	for _, s := range best {
		switch {
		case s.Away && s.Available < d.Extent:
			why = append(why, fmt.Sprintf("%s %s and has %s left in pool %s", s.Node, s.Unfit, formatSize(s.Available), s.Pool))
		case s.Unfit != "":
			why = append(why, s.Node+" "+s.Unfit)
		case s.Available < d.Extent:
			eligible++
			why = append(why, fmt.Sprintf("%s has %s left in pool %s", s.Node, formatSize(s.Available), s.Pool))
		case s.Short != "":
			eligible++
			why = append(why, s.Node+" is short of "+s.Short)
		default:
			eligible++
		}
	}
	detail := ""
	if len(why) > 0 {
		detail = ": " + strings.Join(why, ", ")
	}
	needed := numberOf(d.Replicas, "node")
	switch {
	case len(d.Beside) > 0:
		needed = numberOf(d.Replicas, "more node")
	case d.Least < d.Replicas:
		needed += fmt.Sprintf(" (%d to start with)", d.Least)
	}
	if eligible < d.Least {
		return &Unplaced{ReasonMoreReplicasThanNodes, fmt.Sprintf(
			"volume %s needs %s, %d eligible%s; this is retried whenever a node changes: bring nodes back, add some to the pool or request fewer replicas",
			d.Volume, needed, eligible, detail)}
	}
	if d.fitsInSpace(best) {
		return &Unplaced{ReasonInsufficientResources, fmt.Sprintf(
			"volume %s needs room for its pods on %s%s; no pod is preempted for a new replica: add nodes, remove pods or raise the nodes' maxPods",
			d.Volume, numberOf(d.Replicas, "node"), detail)}
	}
	return &Unplaced{ReasonInsufficientCapacity, fmt.Sprintf(
		"volume %s of %s needs %s on each of %s%s; add space, raise the pool's overcommitPercent or request a smaller volume",
		d.Volume, d.Size, formatSize(d.Extent), numberOf(d.Replicas, "node"), detail)}
}

// fitsInSpace reports whether there would be a place if no node were short of anything else.
func (d Demand) fitsInSpace(best []Site) bool {
	best = slices.Clone(best)
	for i := range best {
		best[i].Short = ""
	}
	return sumRoom(best).Extent(d.Replicas, d.Least) >= d.Extent
}

func numberOf(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// formatSize formats bytes with a binary unit and at most one decimal.
func formatSize(bytes int64) string {
	const units = "KMGTPE"
	n, unit := float64(max(0, bytes)), -1
	for n >= 1024 && unit+1 < len(units) {
		n /= 1024
		unit++
	}
	if unit < 0 {
		return strconv.FormatInt(max(0, bytes), 10)
	}
	return strconv.FormatFloat(math.Round(n*10)/10, 'f', -1, 64) + units[unit:unit+1] + "i"
}
