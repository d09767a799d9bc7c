package backups

import "github.com/cask-storage/cask/api/v1alpha1"

// Origin says what a backup was taken from. Movers get it as JSON, and the bucket has Claim and
// Spec with each point. So fields can be added, and none can change.
type Origin struct {
	Claim  v1alpha1.BackupClaim `json:"claim,omitzero"`
	Volume string               `json:"volume"`
	// Spec has the volume's settings, without what ties it to its cluster: see SettingsOf.
	Spec v1alpha1.VolumeSpec `json:"spec"`
	// The snapshot's place in the history of the volume.
	Epoch int64 `json:"epoch"`
	Seq   int64 `json:"seq"`
}

// SettingsOf returns the spec of a volume without its hosts and its source. It also leaves out who
// may use a share from outside: addresses and Secrets mean something else in another cluster.
func SettingsOf(v *v1alpha1.Volume) v1alpha1.VolumeSpec {
	spec := *v.Spec.DeepCopy()
	spec.Attachment, spec.Readers, spec.Source, spec.PreferredNode = nil, nil, nil, ""
	spec.Writers, spec.Clients, spec.ShareAccess = nil, nil, v1alpha1.ShareAccess{}
	return spec
}

// Place is the position of a snapshot in the history of its volume.
type Place struct{ Epoch, Seq int64 }

// Lost reports whether a volume with this status.lostEpoch may have lost writes since the
// snapshot. Its Seq can then be that of other content, so it is no base for a list of changes.
func (p Place) Lost(lostEpoch int64) bool { return p.Epoch < lostEpoch }

// IsBaseOf reports whether the list of changes between p and a later snapshot of the same Volume
// object is complete.
func (p Place) IsBaseOf(later Place, lostEpoch int64) bool {
	return p.Seq > 0 && !p.Lost(lostEpoch) && p.Epoch <= later.Epoch && p.Seq <= later.Seq
}
