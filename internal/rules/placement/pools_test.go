package placement

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestMayUse(t *testing.T) {
	labels := func(tier string) *metav1.LabelSelector {
		return &metav1.LabelSelector{MatchLabels: map[string]string{"tier": tier}}
	}
	for name, test := range map[string]struct {
		spec      v1alpha1.VolumeSpec
		file, zfs bool
	}{
		"any pool":     {v1alpha1.VolumeSpec{}, true, false},
		"its name":     {v1alpha1.VolumeSpec{Pool: "p"}, true, true},
		"another name": {v1alpha1.VolumeSpec{Pool: "q"}, false, false},
		"its labels":   {v1alpha1.VolumeSpec{PoolSelector: labels("fast")}, true, false},
		"other labels": {v1alpha1.VolumeSpec{PoolSelector: labels("slow")}, false, false},
		"deduplicated": {v1alpha1.VolumeSpec{Pool: "p", AtRest: v1alpha1.AtRest{Deduplication: true}}, true, false},
	} {
		pool := v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: "p", Labels: labels("fast").MatchLabels}}
		for engine, want := range map[string]bool{v1alpha1.EngineFile: test.file, v1alpha1.EngineZFS: test.zfs} {
			if pool.Spec.Engine = engine; MayUse(&test.spec, &pool) != want {
				t.Errorf("%s, engine %s: want %v", name, engine, want)
			}
		}
	}
}
