// Package backups has the rules of backups that the operator, the CSI controller, movers and the
// kubectl plugin share: IDs, the names of series and points, and who may use a store. Pure.
package backups

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/cask-storage/cask/api/v1alpha1"
)

const (
	idPrefix = "backup:"
	maxID    = 128 // CSI's limit
)

// ID names one volume's content at one point, in any cluster that has the store. Its text is the
// handle of a VolumeSnapshotContent, and is frozen:
//
//	backup:<store>/<series>/<point>[/<member>]
type ID struct {
	Store, Series, Point string
	Member               string // only in points with several volumes
}

// A store's name is a DNS label. The other parts may have dots too. All are values of labels.
var (
	storeShape = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,30}[a-z0-9])?$`)
	partShape  = regexp.MustCompile(`^[a-z0-9]([-.a-z0-9]{0,61}[a-z0-9])?$`)
)

// IsID reports whether a CSI snapshot ID is meant as that of a backup. No ID of a Snapshot is,
// because a Volume's name has no colon.
func IsID(text string) bool { return strings.HasPrefix(normalize(text), idPrefix) }

func normalize(text string) string { return strings.ToLower(strings.TrimSpace(text)) }

// ParseID reads an ID. Letter case and surrounding space do not matter.
func ParseID(text string) (ID, error) {
	rest, ok := strings.CutPrefix(normalize(text), idPrefix)
	parts := strings.Split(rest, "/")
	if !ok || len(parts) < 3 || len(parts) > 4 || len(parts) == 4 && parts[3] == "" {
		return ID{}, fmt.Errorf("%.200q is not the ID of a backup; write backup:STORE/SERIES/POINT, as kubectl cask backups shows it", text)
	}
	id := ID{Store: parts[0], Series: parts[1], Point: parts[2]}
	if len(parts) == 4 {
		id.Member = parts[3]
	}
	if err := id.Check(); err != nil {
		return ID{}, err
	}
	return id, nil
}

// Check says why ParseID would refuse the text of an ID.
func (id ID) Check() error {
	if n := len(id.String()); n > maxID {
		return fmt.Errorf("the ID of backup %.200q has %d bytes, and the limit is %d", id, n, maxID)
	}
	if err := CheckStoreName(id.Store); err != nil {
		return fmt.Errorf("backup %q: %w", id, err)
	}
	parts := []string{id.Series, id.Point}
	if id.Member != "" {
		parts = append(parts, id.Member)
	}
	for _, part := range parts {
		if !partShape.MatchString(part) {
			return fmt.Errorf("backup %q: %q must be 1 to 63 letters, digits, dots and hyphens, with a letter or digit at each end", id, part)
		}
	}
	return nil
}

// CheckStoreName says why no BackupStore can have a name.
func CheckStoreName(name string) error {
	if !storeShape.MatchString(name) {
		return fmt.Errorf("%.100q is not the name of a BackupStore, which has 1 to %d letters, digits and hyphens", name, v1alpha1.MaxStoreName)
	}
	return nil
}

// String is the text that ParseID reads.
func (id ID) String() string {
	text := idPrefix + id.Store + "/" + id.Series + "/" + id.Point
	if id.Member != "" {
		text += "/" + id.Member
	}
	return text
}

// IDOf returns the ID of a Backup.
func IDOf(b *v1alpha1.Backup) ID {
	return ID{Store: b.Spec.Store, Series: b.Spec.Series, Point: b.Spec.Point, Member: b.Spec.Member}
}

// SeriesOf names the series of a volume's backups. It depends on the object's UID: a Volume that
// is created again under its name, here or in another cluster, may have another history.
func SeriesOf(v *v1alpha1.Volume) string { return v.Name + "-" + v.SearchKey() }

// PointOf names the point of a snapshot. The time is for people, and decides nothing.
func PointOf(snapshot string, takenAt time.Time) string {
	return fmt.Sprintf("%s-%.4x", takenAt.UTC().Format("20060102-150405"), sha256.Sum256([]byte(snapshot)))
}
