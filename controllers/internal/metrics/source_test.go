package metrics

import (
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestSourceRemaining(t *testing.T) {
	copyOf := func(name, source string, status *v1alpha1.VolumeSourceStatus) *v1alpha1.Volume {
		v := volume(name, v1alpha1.VolumeHealthy, in)
		v.Spec.Source, v.Status.Source = &v1alpha1.VolumeSource{Snapshot: source, Size: resource.MustParse("100")}, status
		return v
	}
	got := scrape(t, copyOf("new", "s", nil), copyOf("done", "s", &v1alpha1.VolumeSourceStatus{Copied: true}),
		copyOf("half", "backup:a/b/c", &v1alpha1.VolumeSourceStatus{Remaining: new(resource.MustParse("50"))}))
	expect(t, got, "cask_volume_source",
		`cask_volume_source_remaining_bytes{source="backup",volume="half"} 50`,
		`cask_volume_source_remaining_bytes{source="snapshot",volume="new"} 100`)
}
