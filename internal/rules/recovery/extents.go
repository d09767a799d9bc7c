package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/description"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replication"
)

// found is a volume that has orphaned extents.
type found struct {
	*Volume
	named   bool // by Options.Only
	extents []*candidate
	newest  *candidate // has the newest description; nil: none has one
	current bool       // that description is not out of date
	best    *candidate // has the longest history, as far as can be told without a replay; nil: none has data
}

// candidate is an extent with its description.
type candidate struct {
	Extent
	record  *replication.Description // nil: it has none
	about   *description.Volume
	leftOut string // why; empty: it is used
}

func (c *candidate) id() quorum.ReplicaID { return quorum.ReplicaID(c.Replica) }

// position is at most the true one. A rebuild has none that can be read.
func (c *candidate) position() history.Position {
	if c.Report.Rebuilding {
		return history.Position{}
	}
	return history.Position{Epoch: c.Report.History.At(c.Report.Mark).Last(), Seq: c.Report.Mark}
}

// used lists the extents that are not left out yet.
func (f *found) used() []*candidate {
	return slices.DeleteFunc(slices.Clone(f.extents), func(c *candidate) bool { return c.leftOut != "" })
}

func (f *found) leaveOut(why string, matches func(*candidate) bool) {
	for _, c := range f.used() {
		if matches(c) {
			c.leftOut = why
		}
	}
}

// chooseExtents follows the table in the package's doc.
func (f *found) chooseExtents(extents []Extent, o Options) {
	for _, x := range extents {
		f.extents = append(f.extents, f.readExtent(x, o))
	}
	slices.SortFunc(f.extents, func(a, b *candidate) int { return cmp.Compare(a.Label(a.Node, a.Pool), b.Label(b.Node, b.Pool)) })
	f.findNewestDescription()
	if f.current = f.isCurrent(); f.current {
		r := f.newest.record
		f.leaveOut("its replica was replaced", func(c *candidate) bool {
			return !slices.Contains(r.Voters, c.id()) && !slices.Contains(r.Joining, c.id())
		})
	}
	for _, c := range f.used() {
		if c.Report.HasData && (f.best == nil || f.best.position().Less(c.position())) {
			f.best = c
		}
	}
	if f.best == nil {
		f.block("no extent of it has complete data; bring back its other nodes and disks")
	} else if !f.current { // it cannot be the newest, and may be of another history
		f.leaveOut("it is older than the others", func(c *candidate) bool {
			return c.Report.History.Last() < f.best.position().Epoch && !c.Report.Rebuilding
		})
	}
	f.checkOneHistory()
	for _, c := range f.extents {
		f.Replicas = append(f.Replicas, Replica{Extent: c.Label(c.Node, c.Pool), Used: c.leftOut == "", Detail: c.describe()})
	}
}

func (f *found) readExtent(x Extent, o Options) *candidate {
	c := &candidate{Extent: x}
	problem := x.Report.Error
	if len(x.Report.Description) > 0 {
		var err error
		if c.record, err = replication.ParseDescription(x.Report.Description); err == nil {
			c.about, err = description.Parse(c.record.Volume)
		}
		if err != nil {
			c.record, problem = nil, err.Error()
		}
	}
	switch {
	case o.leavesOut(x.Name(), x.Node):
		c.leftOut = "--without names it"
	case x.Damaged, x.Report.Damaged:
		c.leftOut = strings.TrimSuffix("it is damaged: "+problem, ": ")
	case x.Report.Error != "" && x.Report.KeyID != "":
		c.leftOut = "it needs key " + x.Report.KeyID
		f.block("extent %s is encrypted with key %s; restore the Secret with that key into Cask's namespace, and name it with --key-secret unless it is %s. "+
			"If the extent is that of a replaced replica, add --without %s@%s", x.Replica, x.Report.KeyID, v1alpha1.DefaultKeySecret, x.Name(), x.Node)
	case problem != "" || x.Report.Extent == "":
		c.leftOut = "it was not read: " + problem
		f.block("extent %s was not read, and may have the newest data; try again, or add --without %s@%s", x.Replica, x.Name(), x.Node)
	}
	return c
}

// findNewestDescription also leaves out the extents of earlier Volumes of this name. One that was
// started empty begins again with the first epoch, so its age and its epoch disagree.
func (f *found) findNewestDescription() {
	described := slices.DeleteFunc(f.used(), func(c *candidate) bool { return c.record == nil })
	if len(described) == 0 {
		return
	}
	f.newest = slices.MaxFunc(described, func(a, b *candidate) int {
		return cmp.Or(cmp.Compare(a.record.Epoch, b.record.Epoch), cmp.Compare(a.record.Revision, b.record.Revision))
	})
	for _, c := range described {
		switch newest := f.newest.about; {
		case c.about.UID == newest.UID:
		case c.about.Created.Before(&newest.Created):
			c.leftOut = "it belongs to an earlier Volume of this name"
		default:
			f.blockTwoHistories(c, f.newest)
		}
	}
}

// isCurrent reports whether the replicas of the newest epoch got their descriptions in it, and no
// release without descriptions has run them since.
func (f *found) isCurrent() bool {
	members := slices.DeleteFunc(f.used(), func(c *candidate) bool { return c.Report.Rebuilding })
	var top history.Epoch
	for _, c := range members {
		top = max(top, c.Report.History.Last())
	}
	return f.newest != nil && f.newest.record.Epoch >= top && !slices.ContainsFunc(members, func(c *candidate) bool {
		return c.Report.History.Last() == top && c.Report.Described < top
	})
}

func (f *found) checkOneHistory() {
	used := f.used()
	for i, a := range used {
		for _, b := range used[:i] {
			if a.Replica == b.Replica || contradict(a.Report.History, b.Report.History) {
				f.blockTwoHistories(a, b)
			}
		}
	}
}

// contradict reports whether one epoch began at two places.
func contradict(a, b history.History) bool {
	return slices.ContainsFunc(a, func(x history.Entry) bool {
		return slices.ContainsFunc(b, func(y history.Entry) bool { return x.Epoch == y.Epoch && x.First != y.First })
	})
}

func (f *found) blockTwoHistories(a, b *candidate) {
	f.block("%s@%s and %s@%s do not belong together: the volume was once started empty, or a disk was copied; leave out each extent of one set with --without",
		a.Name(), a.Node, b.Name(), b.Node)
}

func (c *candidate) describe() string {
	var parts []string
	switch at := c.position(); {
	case c.Report.Extent == "" || c.Report.Error != "":
	case c.Report.Rebuilding:
		parts = append(parts, "was being rebuilt")
	case !c.Report.HasData:
		parts = append(parts, "empty")
	default:
		parts = append(parts, fmt.Sprintf("epoch %d, operation %d", at.Epoch, at.Seq))
	}
	if c.Created != nil {
		parts = append(parts, "created "+c.Created.UTC().Format("2006-01-02 15:04"))
	}
	if c.leftOut != "" {
		parts = append(parts, c.leftOut)
	}
	return strings.Join(parts, ", ")
}
