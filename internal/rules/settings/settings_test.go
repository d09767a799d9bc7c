package settings

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// text is the settings as "name=value name2=value2", without those that are empty.
func text(s v1alpha1.VolumeSpec) string {
	var out []string
	for _, x := range Of(s) {
		if x.Value != "" {
			out = append(out, x.Name+"="+x.Value)
		}
	}
	return strings.Join(out, " ")
}

func TestParse(t *testing.T) {
	for _, c := range []struct {
		class, attributes map[string]string
		want              string
	}{
		{nil, nil, "replicas=3 consistency=quorum sleepAfter=10m0s locality=target durability=flush compression=lz4 recordSize=8Ki frontend=nvme authentication=none encryption=none"},
		{map[string]string{"replicas": "2", "consistency": "all", "durability": "always", "compression": "off", "recordSize": "64Ki", "encryption": "tls",
			"poolSelector": "disk=ssd, tier=a", "csi.storage.k8s.io/fstype": "xfs", "minVoters": "1", "replaceAfter": "90m"}, nil,
			`replicas=2 consistency=all minVoters=1 replaceAfter=1h30m0s sleepAfter=10m0s locality=target durability=always compression=off recordSize=64Ki frontend=nvme ` +
				`authentication=none encryption=tls poolSelector={"matchLabels":{"disk":"ssd","tier":"a"}}`},
		{map[string]string{"frontend": "iscsi", "authenticationSecret": "chap", "initiators": "iqn.2026-01.x:b, iqn.2026-01.x:a,iqn.2026-01.x:b"}, nil,
			`replicas=3 consistency=quorum sleepAfter=10m0s locality=target durability=flush compression=lz4 recordSize=8Ki frontend=iscsi initiators=["iqn.2026-01.x:a","iqn.2026-01.x:b"] ` +
				`authenticationSecret=chap authentication=none encryption=none`},
		{map[string]string{"consistency": "all", "replicas": "2", "pool": "ssd"}, map[string]string{"consistency": "quorum", "zones": "each"},
			"replicas=2 consistency=quorum zones=each sleepAfter=10m0s locality=target durability=flush compression=lz4 recordSize=8Ki frontend=nvme authentication=none encryption=none pool=ssd"},
	} {
		s, _, err := Parse(c.class, c.attributes)
		if got := text(s); err != nil || got != c.want {
			t.Errorf("%v %v:\n%s, %v, want\n%s", c.class, c.attributes, got, err, c.want)
		}
	}
	if _, _, err := Parse(nil, map[string]string{"durability": "always"}); err == nil || !strings.Contains(err.Error(), "VolumeAttributesClass") {
		t.Errorf("a setting that cannot change online, in a VolumeAttributesClass: %v", err)
	}
	if _, fs, err := Parse(map[string]string{"fsType": " xfs"}, nil); err != nil || fs != "xfs" {
		t.Errorf("fsType: %q, %v", fs, err)
	}
}

// TestChange: settings that are not named stay.
func TestChange(t *testing.T) {
	s, _, err := Parse(map[string]string{"minVoters": "2", "compression": "zstd"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := Change(&s, map[string]string{"consistency": "all"}); err != nil || *s.MinVoters != 2 || s.Consistency != "all" || s.Compression != "zstd" {
		t.Errorf("%s, %v", text(s), err)
	}
	if err := Change(&s, map[string]string{"replicas": "1"}); err == nil {
		t.Errorf("fewer replicas than minVoters: %s", text(s))
	}
}

func TestNodesAuthenticate(t *testing.T) {
	for _, c := range []struct {
		frontend, set string
		want          bool
	}{{"nvme", "", true}, {"nvme", "none", false}, {"nvme", "nodes", true}, {"iscsi", "", false}} {
		if got := NodesAuthenticate(&v1alpha1.VolumeSpec{Frontend: c.frontend, Authentication: c.set}); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// TestDocumented: each parameter is a field of VolumeSpec, and users find it.
func TestDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/storage-classes.md")
	if err != nil {
		t.Fatal(err)
	}
	fields := map[string]bool{}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[v1alpha1.VolumeSpec]()) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		fields[name] = true
	}
	for _, p := range parameters {
		if !fields[p.name] {
			t.Errorf("VolumeSpec has no field %s", p.name)
		}
		if !strings.Contains(string(page), "`"+p.name+"`") {
			t.Errorf("docs/storage-classes.md does not describe the parameter `%s`", p.name)
		}
	}
}

// TestSpelling: values as people type them mean the same as the clean form.
func TestSpelling(t *testing.T) {
	for name, spellings := range map[string][]string{
		"replicas":     {"2", " 2 ", "2\n", "02"},
		"consistency":  {"all", "All", "ALL", "all "},
		"durability":   {"always", "Always"},
		"compression":  {"off", "Off", "OFF"},
		"recordSize":   {"16Ki", "16k", "16K", "16KB", "16KiB", "16 Ki", "16384"},
		"replaceAfter": {"30m", "30M", "30 m", "0h30m", "1800s"},
		"pool":         {"ssd", " ssd"},
		"poolSelector": {"disk=ssd,tier=a", "disk = ssd, tier=a "},
	} {
		clean, _, err := Parse(map[string]string{name: spellings[0]}, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range spellings {
			if p, _, err := Parse(map[string]string{name: v}, nil); err != nil || !reflect.DeepEqual(p, clean) {
				t.Errorf("%s %q: %+v, %v", name, v, p, err)
			}
		}
	}
}

// An error names the parameter, and for an unknown one those that are known.
func TestErrors(t *testing.T) {
	for _, c := range []struct {
		in   map[string]string
		want []string
	}{
		{map[string]string{"replica": "3"}, []string{`"replica"`, "unknown", "replicas", "poolSelector", "StorageClass"}},
		{map[string]string{"Replicas": "3"}, []string{`"Replicas"`, "unknown", `write it as "replicas"`}},
		{map[string]string{"replicas": "0"}, []string{`"replicas"`, "1 to 7"}},
		{map[string]string{"replicas": "8"}, []string{`"replicas"`}},
		{map[string]string{"replicas": "three"}, []string{`"three"`}},
		{map[string]string{"consistency": "eventual"}, []string{`"eventual"`, "one, quorum, all"}},
		{map[string]string{"zones": "every"}, []string{`"zones"`, "local, each"}},
		{map[string]string{"zones": "each", "consistency": "all"}, []string{`"zones"`, `"consistency"`, "quorum"}},
		{map[string]string{"minVoters": "0"}, []string{`"minVoters"`, "1 to 7"}},
		{map[string]string{"minVoters": "4"}, []string{"minVoters (4) must not exceed replicas (3)"}},
		{map[string]string{"replaceAfter": "5"}, []string{`"replaceAfter"`, "30m"}},
		{map[string]string{"durability": ""}, []string{"flush, always"}},
		{map[string]string{"compression": "gzip"}, []string{"lz4, zstd, off"}},
		{map[string]string{"recordSize": "12k"}, []string{`"12Ki"`, "4Ki, 8Ki, 16Ki, 32Ki, 64Ki, 128Ki"}},
		{map[string]string{"pool": "Not A Name"}, []string{`"pool"`}},
		{map[string]string{"poolSelector": "ssd"}, []string{"key=value"}},
		{map[string]string{"poolSelector": "a=1,a=2"}, []string{"twice"}},
		{map[string]string{"poolSelector": "a b=1"}, []string{"label key"}},
		{map[string]string{"poolSelector": strings.Repeat("a=1,", 20)}, []string{"at most"}},
		{map[string]string{"pool": "p", "poolSelector": "a=1"}, []string{"exclude"}},
		{map[string]string{"frontend": "scsi"}, []string{"nvme, iscsi"}},
		{map[string]string{"initiators": "iqn.2026-01.x:a"}, []string{"frontend=iscsi"}},
		{map[string]string{"authenticationSecret": "chap"}, []string{"frontend=iscsi"}},
		{map[string]string{"frontend": "iscsi", "authenticationSecret": "a b"}, []string{"Secret's name"}},
		{map[string]string{"frontend": "iscsi", "initiators": "host1"}, []string{"iSCSI name"}},
		{map[string]string{"encryption": "ssl"}, []string{`"encryption"`, "none, tls"}},
		{map[string]string{"authentication": "all"}, []string{`"authentication"`, "none, nodes"}},
		{map[string]string{"authentication": "nodes", "frontend": "iscsi"}, []string{`"authentication"`, "frontend=nvme"}},
	} {
		_, _, err := Parse(c.in, nil)
		if err == nil {
			t.Errorf("%v was accepted", c.in)
			continue
		}
		for _, w := range c.want {
			if !strings.Contains(err.Error(), w) {
				t.Errorf("%v: %q is not in %q", c.in, w, err)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("replicas", "3")
	f.Add("poolSelector", "a=1,b=2")
	f.Add("x", "")
	f.Fuzz(func(t *testing.T, name, value string) {
		s, _, err := Parse(map[string]string{name: value}, nil)
		if err == nil && (s.Replicas < 1 || s.Replicas > maxReplicas || s.PoolSelector != nil && len(s.PoolSelector.MatchLabels) > maxSelectors) {
			t.Errorf("%q=%q gave %s", name, value, text(s))
		}
	})
}

// TestMove: only the pool of a VolumeAttributesClass moves replicas.
func TestMove(t *testing.T) {
	pool := map[string]string{"pool": "ssd"}
	if s, _, err := Parse(pool, nil); err != nil || s.MoveToPool {
		t.Errorf("StorageClass: %+v, %v", s, err)
	}
	if s, _, err := Parse(map[string]string{"poolSelector": "a=b"}, pool); err != nil || !s.MoveToPool || s.Pool != "ssd" {
		t.Errorf("VolumeAttributesClass: %+v, %v", s, err)
	}
}
