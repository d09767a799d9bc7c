package attachments

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestFindFullness(t *testing.T) {
	for name, c := range map[string]struct {
		reporter, volume string
		current          *v1alpha1.VolumeAttachment
		want             int
	}{
		"current":               {"n1", "v", &v1alpha1.VolumeAttachment{Node: "n1", ID: "a1"}, 90},
		"detached":              {"n1", "v", nil, 0},
		"an earlier attachment": {"n1", "v", &v1alpha1.VolumeAttachment{Node: "n1", ID: "1"}, 0},
		"from another node":     {"n2", "v", &v1alpha1.VolumeAttachment{Node: "n1", ID: "a1"}, 0},
		"of another volume":     {"n1", "w", &v1alpha1.VolumeAttachment{Node: "n1", ID: "a1"}, 0},
	} {
		report := Report{Node: c.reporter, Attachments: []Attachment{{Volume: c.volume, HostNQN: "nqn.x:host:n1:a1", Fullness: Fullness{BytesPercent: 3, InodesPercent: 90}}}}
		v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: v1alpha1.VolumeSpec{Attachment: c.current}}
		if got := report.FindFullness(v).Percent(); got != c.want {
			t.Errorf("%s: %d%%, want %d%%", name, got, c.want)
		}
	}
}
