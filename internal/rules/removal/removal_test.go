package removal

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cask-storage/cask/internal/rules/findings"
	"github.com/cask-storage/cask/internal/sys/repotest"
)

func TestRules(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(repotest.FindRoot(), "docs", "preflight.md"))
	if err != nil {
		t.Fatal(err)
	}
	one, idle := []string{"x"}, []Volume{{Name: "v", Claim: "shop/data"}}
	for _, c := range []struct {
		name       string
		state      State
		want, says string
	}{
		{"empty manifest", State{Installed: true, Unprotected: true, CRDs: one}, "", ""},
		{"empty release", State{Installed: true, HelmRelease: "cask", CRDs: one}, "Warning ObjectLeft", "delete crd"},
		{"release that takes its CRDs", State{Installed: true, HelmRelease: "cask", Unprotected: true, CRDs: one}, "", ""},
		{"operator unread", State{CRDs: one}, "", ""},
		{"uninstalled", State{Uninstalled: true, CRDs: one}, "Warning ObjectLeft", "delete crd"},
		{"in use", State{Volumes: []Volume{{Name: "v", InUse: true, Claim: "shop/data", Pods: []string{"db-0"}, Nodes: []string{"n1"}}}},
			"Error VolumeInUse", "claim shop/data; used by db-0; attached to n1"},
		{"open share", State{Volumes: []Volume{{Name: "v", InUse: true, Open: true}}}, "Error VolumeInUse", "outside the cluster"},
		{"disk of a share", State{ShareDisks: one}, "Warning ObjectLeft", "shares' pods"},
		{"idle", State{Volumes: idle}, "Error VolumeLeft", "shop/data"},
		{"released", State{Volumes: []Volume{{Name: "v", Retained: true}}}, "Error VolumeUnclaimed", "Retain"},
		{"claims unknown", State{Volumes: []Volume{{Name: "v"}}, Unread: []findings.Object{{Name: "persistentvolumes"}}}, "Error VolumeLeft; NotChecked Unread", ""},
		{"crds.keep=false", State{HelmRelease: "cask", Unprotected: true, Volumes: idle}, "Error Unprotected; Error VolumeLeft", "crds.keep=true"},
		{"no guards", State{Unprotected: true, Volumes: idle}, "Error Unprotected; Error VolumeLeft", "admission policies"},
		{"pool", State{Pools: []Pool{{"p", "/pool", 3, true}}}, "Error PoolLeft; Warning DirectoryLeft", "/pool and the pool's disks, nodes: 3"},
		{"snapshots", State{Snapshots: one, Policies: one, SnapshotClasses: one, SnapshotController: true},
			"Error SnapshotLeft; Warning ObjectLeft; Warning ScheduleStops; Warning SnapshotController", ""},
		{"retired pod", State{RetiredPods: []findings.Object{{Name: "x"}}}, "Warning AttachPodLeft", "-l cask.storage/retired"},
		{"guards and classes", State{DrainGuards: one, StorageClasses: one}, "Warning DrainBlocked; Warning ObjectLeft", "delete storageclass"},
	} {
		var set findings.Set
		Check(&c.state, &set)
		var got []string
		for _, f := range set.Sorted() {
			got = append(got, string(f.Severity)+" "+f.Check)
			if !strings.Contains(string(page), "`"+f.Check+"`") {
				t.Errorf("docs/preflight.md does not name `%s`", f.Check)
			}
		}
		if strings.Join(got, "; ") != c.want || !strings.Contains(fmt.Sprint(set.Sorted()), c.says) {
			t.Errorf("%s: got %v\nwant %s, with %q", c.name, set.Sorted(), c.want, c.says)
		}
	}
}
