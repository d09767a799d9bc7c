package v1alpha1

// Annotations of the recycle bin. The mark is not in the spec or the status, because programs of
// earlier releases drop fields that they do not know.
const (
	// AnnotationDeleted on a Volume has the time at which its claim was deleted, in the format of
	// RFC 3339. It puts the volume into the recycle bin.
	AnnotationDeleted = "cask.storage/deleted"
	// AnnotationBinRecord on a Volume has what else the recycle bin knows of it, as JSON. It stays
	// until an undelete has finished.
	AnnotationBinRecord = "cask.storage/bin-record"
	// AnnotationSkipBin with the value "true" on a new PersistentVolumeClaim gives its volume no
	// spec.keepDeleted, whatever the StorageClass says. Nothing is purged to place that volume.
	AnnotationSkipBin = "cask.storage/skip-recycle-bin"
)

// ReasonInRecycleBin is the reason of ConditionDeleting while a volume is in the recycle bin.
const ReasonInRecycleBin = "InRecycleBin"

// InBin reports whether the volume's claim was deleted, so that it is gone for its users. With a
// deletionTimestamp it has been purged. Only a release without a recycle bin attaches a marked volume.
func (v *Volume) InBin() bool {
	return v.Annotations[AnnotationDeleted] != "" && len(v.Users()) == 0
}

// MaySleep reports whether the volume stops its pods when nothing needs it.
func (v *Volume) MaySleep() bool { return v.Spec.SleepAfter != nil || v.InBin() }
