package zvols

import (
	"errors"
	"os"
	"testing"

	"github.com/moby/sys/mountinfo"

	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/store/zvol"
)

func TestDatasetOnTop(t *testing.T) {
	root := &mountinfo.Info{ID: 5, Parent: 1, FSType: "ext4", Root: "/var/lib/cask", Source: "/dev/vda"}
	dataset := &mountinfo.Info{ID: 6, Parent: 5, FSType: "zfs", Root: "/", Source: "tank/cask"}
	for name, test := range map[string]struct {
		mounts []*mountinfo.Info
		want   string
	}{
		"mounted":           {[]*mountinfo.Info{dataset}, "tank/cask"},
		"mounted late":      {[]*mountinfo.Info{dataset, root}, "tank/cask"},
		"not mounted":       {[]*mountinfo.Info{root}, ""},
		"mounted over":      {[]*mountinfo.Info{dataset, {ID: 7, Parent: 6, FSType: "xfs", Root: "/"}}, ""},
		"a node's own root": {[]*mountinfo.Info{{ID: 5, FSType: "zfs", Root: "/var/lib/cask", Source: "rpool/ROOT"}}, ""},
	} {
		if got, err := datasetOnTop("/pool", test.mounts); got != test.want || errors.Is(err, ioc.ErrForeign) != (test.want == "") {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestOtherDirectoryStaysEmpty(t *testing.T) {
	dir := t.TempDir()
	_, err := Open(t.Context(), ioc.FileConfig{Dir: dir, Pool: "p", Node: "n", FirstUse: true}, zvol.Node{})
	if files, _ := os.ReadDir(dir); !errors.Is(err, ioc.ErrForeign) || len(files) > 0 {
		t.Errorf("%v; it has %v", err, files)
	}
}
