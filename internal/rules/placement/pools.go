package placement

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// MayUse reports whether a volume may get new replicas in a pool.
func MayUse(s *v1alpha1.VolumeSpec, pool *v1alpha1.StoragePool) bool {
	return Selects(s, pool) && Exclusion(s, pool) == ""
}

// Selects reports whether a pool has the name or the labels that a volume asks for, if any.
func Selects(s *v1alpha1.VolumeSpec, pool *v1alpha1.StoragePool) bool {
	if s.Pool != "" || s.PoolSelector == nil {
		return s.Pool == "" || s.Pool == pool.Name
	}
	selector, err := metav1.LabelSelectorAsSelector(s.PoolSelector)
	return err == nil && selector.Matches(labels.Set(pool.Labels))
}

// Exclusion says why a volume cannot use a pool that it selects, or is empty.
func Exclusion(s *v1alpha1.VolumeSpec, pool *v1alpha1.StoragePool) string {
	switch {
	case pool.Spec.Engine != v1alpha1.EngineZFS:
		return ""
	case s.Pool == "": // replicas on two engines are compared very slowly
		return "engine ZFS, which a class must name with the parameter pool"
	case s.Deduplication:
		return "engine ZFS, which has no deduplication"
	}
	return ""
}
