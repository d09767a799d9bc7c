package v1alpha1

// AnnotationBinding on a Volume describes its PersistentVolume and claim, as JSON. The operator
// writes it. It outlives both, so that they can be created again.
const AnnotationBinding = "cask.storage/binding"
