package attachments

import (
	"slices"
	"strings"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// MinPercent is the lowest fullness that nodes report. They do not know the thresholds of claims,
// so none can be lower.
const MinPercent = 50

// Fullness describes a file system that a pod can write to. It has no exact usage, so that most
// writes to the file system do not change the report.
type Fullness struct {
	// Size is the part of the device that the file system spans, with its metadata, in bytes. It
	// was read before the percentages, so they are never those of a smaller file system.
	Size int64 `json:"size"`
	// BytesPercent and InodesPercent are rounded up, as by df.
	BytesPercent  int `json:"bytesPercent"`
	InodesPercent int `json:"inodesPercent"`
}

// Percent is the fullness by bytes or by inodes, whichever is higher.
func (f Fullness) Percent() int { return max(f.BytesPercent, f.InodesPercent) }

// FindFullness returns what the report says about the current attachment of a volume. It is zero
// if the report is from another node, or about an earlier attachment.
func (r Report) FindFullness(v *v1alpha1.Volume) Fullness {
	current := v.Spec.Attachment
	if current == nil || current.Node != r.Node {
		return Fullness{}
	}
	i := slices.IndexFunc(r.Attachments, func(a Attachment) bool {
		return a.Volume == v.Name && strings.HasSuffix(a.HostNQN, ":"+current.Node+":"+current.ID)
	})
	if i < 0 {
		return Fullness{}
	}
	return r.Attachments[i].Fullness
}
