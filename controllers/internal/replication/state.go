package replication

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/orders"
)

// state is everything that a decision depends on.
type state struct {
	now         time.Time
	fresh       string // random, and another one in each pass
	replication *v1alpha1.Replication
	claims      []claim                      // all of the namespace, by name
	snapshots   []v1alpha1.Snapshot          // with the Replication's label
	labelled    []v1alpha1.Volume            // that have it
	attachments []storagev1.VolumeAttachment // of the whole cluster; shared with the cache
	kept        map[string]kept              // its VolumeSnapshots by name; read only during a resync
	report      orders.Report                // also says why there is no mover
	mover       moverPlace
}

// moverPlace is where the mover runs. Its fields are empty while it does not.
type moverPlace struct {
	node, host string
	orders     string // host:port
	port       int    // the first one for points
}

// claim is a PersistentVolumeClaim of the namespace.
type claim struct {
	pvc      *corev1.PersistentVolumeClaim
	selected bool
	volume   *v1alpha1.Volume // nil if it has none of Cask
	unfit    string           // why a bound claim has none
	fsType   string
	address  string // at which the volume's snapshots are read
}

// kept is the state of a VolumeSnapshot.
type kept struct {
	ready   bool
	problem string
}

// plan is what one pass does. Nothing else is done unless the status is stored.
type plan struct {
	status  v1alpha1.ReplicationStatus
	volumes []volumeEdit
	take    []*v1alpha1.Snapshot
	drop    []*v1alpha1.Snapshot
	create  []*corev1.PersistentVolumeClaim
	patch   []claimEdit
	keep    []keepRequest
	order   orders.Order
	again   time.Duration
}

// volumeEdit fails if the Volume has changed since it was read.
type volumeEdit struct{ from, to *v1alpha1.Volume }

type claimEdit struct{ from, to *corev1.PersistentVolumeClaim }

// keepRequest asks for a VolumeSnapshot.
type keepRequest struct{ name, claim string }

// labelOf is the value of v1alpha1.LabelReplication.
func labelOf(namespace, name string) string {
	return fmt.Sprintf("%.10x", sha256.Sum256([]byte(namespace+"/"+name)))
}

// siteOf returns the site whose data of the series a volume has. It is empty for any other volume.
func siteOf(v *v1alpha1.Volume, origin string) string {
	if site, ours := strings.CutPrefix(v.Annotations[v1alpha1.AnnotationSite], origin+"@"); ours {
		return site
	}
	return ""
}

// neverUsed reports whether a volume is certainly empty.
func neverUsed(v *v1alpha1.Volume) bool {
	return v.Annotations[v1alpha1.AnnotationUnused] == v1alpha1.UnusedYet && !v.Recreated() && !v.InUse() && v.Spec.Source == nil
}
