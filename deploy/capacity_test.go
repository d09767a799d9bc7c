package deploy_test

import (
	"strings"
	"testing"
)

// TestStorageCapacity: a CSIDriver that promises capacity objects without any would keep all pods
// with new claims from being scheduled. So the parts are there together or not at all.
func TestStorageCapacity(t *testing.T) {
	for values, want := range map[string]bool{"": false, "storageCapacity: {enabled: true}": true} {
		all := toYAML(t, render(t, release{values: values}))
		for _, part := range []string{"storageCapacity: true", "--enable-capacity=true", "csistoragecapacities"} {
			if strings.Contains(all, part) != want {
				t.Errorf("%q: the chart has %q: %v", values, part, !want)
			}
		}
	}
}
