package deploy_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestStorageProfiles(t *testing.T) {
	const cdi = "cdi.kubevirt.io/v1beta1/StorageProfile"
	for r, want := range map[release]string{
		{}: "[]",
		{values: "kubevirt: {storageProfiles: true}"}: "[cask]",
		{apis: cdi}: "[cask]",
		{apis: cdi, values: "kubevirt: {storageProfiles: false}"}:     "[]",
		{apis: cdi, values: `storageClass: ""`}:                       "[]",
		{apis: cdi, values: "storageClasses: [{name: a}, {name: b}]"}: "[a b]",
	} {
		var names []string
		objects := render(t, r)
		for _, key := range slices.Sorted(maps.Keys(objects)) {
			if strings.HasPrefix(key, "StorageProfile/") {
				names = append(names, objects[key].GetName())
				checkLines(t, key, objects[key], []string{"cloneStrategy: csi-clone", "volumeMode: Block"})
			}
		}
		if fmt.Sprint(names) != want {
			t.Errorf("%+v: %v, want %s", r, names, want)
		}
	}
}
