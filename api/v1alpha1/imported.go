package v1alpha1

// AnnotationImported on a Volume says that its content began as a disk image. As on a clone, its
// file system can be smaller than the volume, and can have the UUID of another.
const AnnotationImported = "cask.storage/imported"

// Imported reports whether the volume has AnnotationImported.
func (v *Volume) Imported() bool { return v.Annotations[AnnotationImported] != "" }
