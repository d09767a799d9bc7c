package manifests

import (
	"bytes"
	"slices"
	"testing"
)

// TestSnapshotValues: groups and the sidecar for changed blocks are there only when asked for.
func TestSnapshotValues(t *testing.T) {
	parts := []string{groupsGate + "$(GROUP_SNAPSHOTS)", "image: r.example/metadata:v1", "secretName: cask-changed-blocks", "tokenreviews"}
	for values, want := range map[string][]string{
		"{}":                                  parts[:1],
		"groupSnapshots: {enabled: true}":     nil,
		"snapshotController: {enabled: true}": nil,
		"{changedBlocks: {image: 'r.example/metadata:v1'}, networkPolicy: {enabled: true}}": parts,
	} {
		all, err := YAML(render(t, release{Name: "cask", Namespace: "storage", values: with(t, values)})...)
		got := slices.DeleteFunc(slices.Clone(parts), func(part string) bool { return !bytes.Contains(all, []byte(part)) })
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: there are %q: %v", values, got, err)
		}
	}
}
