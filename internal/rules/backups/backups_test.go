package backups

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestParseID(t *testing.T) {
	for text, want := range map[string]string{
		"backup:a/b/c":          "backup:a/b/c",
		" Backup:A/b.1/C/d\r\n": "backup:a/b.1/c/d",
		"a/b/c":                 "write backup:STORE/SERIES/POINT",
		"backup:a/b":            "write backup:STORE/SERIES/POINT",
		"backup:a/b/c/":         "write backup:STORE/SERIES/POINT",
		"backup:a/b/c/d/e":      "write backup:STORE/SERIES/POINT",
		"backup:a.b/b/c":        "not the name of a BackupStore",
		"backup:a/../c":         "a letter or digit at each end",
		"backup:a//c":           "1 to 63",
		"backup:a/" + strings.Repeat("b", 63) + "/" + strings.Repeat("c", 63): "the limit is 128",
	} {
		id, err := ParseID(text)
		if err == nil && id.String() != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, %v; want %s", text, id, err, want)
		}
	}
}

func FuzzParseID(f *testing.F) {
	f.Add("backup:a/b/c/d")
	f.Fuzz(func(t *testing.T, text string) {
		id, err := ParseID(text)
		if err != nil {
			return
		}
		if again, err := ParseID(id.String()); err != nil || again != id || !IsID(text) {
			t.Errorf("%q is %v, and then %v, %v", text, id, again, err)
		}
	})
}

func TestLongestNamesFit(t *testing.T) {
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: strings.Repeat("v", v1alpha1.MaxVolumeName), UID: "01234567-89ab"}}
	id := ID{Store: strings.Repeat("s", v1alpha1.MaxStoreName), Series: SeriesOf(v), Point: PointOf("snapshot", time.Unix(2e9, 0))}
	if err := id.Check(); err != nil {
		t.Error(err)
	}
}

func TestCheckNamespace(t *testing.T) {
	for _, c := range []struct {
		allowed, namespace string
		want               bool
	}{
		{"shop", "shop", true}, {"shop", "shop2", false}, {"a shop*", "shop2", true}, {"shop-*", "shop", false},
		{"*", "any", true}, {"*", "", true}, {"shop*", "", false}, {"", "shop", false},
	} {
		store := &v1alpha1.BackupStore{Spec: v1alpha1.BackupStoreSpec{Namespaces: strings.Fields(c.allowed)}}
		if err := CheckNamespace(store, c.namespace); (err == nil) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestIsBaseOf(t *testing.T) {
	later := Place{Epoch: 5, Seq: 100}
	for base, want := range map[Place]bool{{3, 50}: true, {5, 100}: true, {2, 50}: false, {6, 50}: false, {5, 101}: false, {5, 0}: false} {
		if got := base.IsBaseOf(later, 3); got != want {
			t.Errorf("%v: %v", base, got)
		}
	}
}

func TestSettingsOpenNoShare(t *testing.T) {
	v := &v1alpha1.Volume{Spec: v1alpha1.VolumeSpec{Share: true, Writers: v1alpha1.Hosts{{}}, Clients: v1alpha1.Hosts{{}},
		ShareAccess: v1alpha1.ShareAccess{NFSAllow: []string{"192.0.2.0/24"}, SMBSecret: "people"}}}
	if s := SettingsOf(v); !s.Share || s.IsOpen() || s.Writers != nil || s.Clients != nil {
		t.Errorf("%+v", s)
	}
}
