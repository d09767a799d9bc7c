package settings

import (
	"strings"
	"testing"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestGrowthSpelling(t *testing.T) {
	for _, c := range []struct {
		name, clean string
		spellings   []string
	}{
		{"growAt", "80%", []string{"80", "80 %", " 80%\n"}},
		{"growBy", "25%", []string{"25 %", "025%"}},
		{"growBy", "5Gi", []string{"5gi", "5 GiB", "5120Mi", "5368709120"}},
		{"growBy", "477Mi", []string{"500M", "500m", "500 MB", "500000kB"}}, // rounded up
		{"growTo", "95367Mi", []string{"100G", "100gb"}},                    // rounded down
		{"growTo", "1536Gi", []string{"1.5Ti"}},
		{"growTo", "off", []string{"Off", "none", "false"}},
	} {
		for _, value := range append(c.spellings, c.clean) {
			s, _, err := Parse(map[string]string{"growTo": "1Ti"}, map[string]string{c.name: value})
			if err != nil || !strings.Contains(text(s)+" ", c.name+"="+c.clean+" ") {
				t.Errorf("%s %q: %s, %v; want %s", c.name, value, text(s), err, c.clean)
			}
		}
	}
}

func TestGrowthErrors(t *testing.T) {
	for name, c := range map[string]struct {
		form   string
		values []string
	}{
		"growAt": {"such as 80%", []string{"", "0.8", "49%", "100%", "80.5%", "-80", "8Gi"}},
		"growBy": {"such as 5Gi", []string{"", "20", "0%", "1001%", "12.5%", "512Ki", "-1Gi", "5 gigs"}},
		"growTo": {"such as 100Gi", []string{"", "0", "100", "200%", "65Ti", "999999999999999Ti", "1e12", "unlimited"}},
	} {
		for _, value := range c.values {
			_, _, err := Parse(map[string]string{name: value}, nil)
			if err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), c.form) {
				t.Errorf("%s %q: %v", name, value, err)
			}
		}
	}
	if _, _, err := Parse(map[string]string{"growAt": "90%"}, nil); err == nil || !strings.Contains(err.Error(), `require "growTo"`) {
		t.Errorf("without a limit: %v", err)
	}
}

func TestGrowthOf(t *testing.T) {
	type (
		volume = v1alpha1.VolumeGrowth
		claim  = map[string]string
	)
	const at, by, to = v1alpha1.AnnotationGrowAt, v1alpha1.AnnotationGrowBy, v1alpha1.AnnotationGrowTo
	for _, c := range []struct {
		volume volume
		claim  claim
		want   string // the settings, or a part of the error
	}{
		{volume{}, nil, "80% 20% off"},
		{volume{GrowTo: "1Ti"}, nil, "80% 20% 1Ti"},
		{volume{}, claim{to: " 5 gib"}, "80% 20% 5Gi"},
		{volume{GrowAt: "90%", GrowBy: "1Gi", GrowTo: "off"}, claim{by: "10 %", to: "5Gi"}, "90% 10% 5Gi"},
		{volume{GrowTo: "1Ti"}, claim{to: "OFF"}, "80% 20% off"},
		{volume{GrowTo: "much"}, claim{to: "5Gi"}, "80% 20% 5Gi"},
		{volume{GrowTo: "much"}, nil, `spec.growTo of the Volume: "much"`},
		{volume{GrowTo: "1Ti"}, claim{to: ""}, `annotation cask.storage/grow-to of the claim: ""`},
		{volume{GrowTo: "1Ti"}, claim{at: strings.Repeat("9", 1<<16)}, "annotation cask.storage/grow-at"},
		{volume{}, claim{at: "90%"}, "needs a limit"},
		{volume{GrowBy: "1Gi"}, nil, "needs a limit"},
	} {
		g, err := GrowthOf(c.volume, c.claim)
		got := g.At() + " " + g.By() + " " + g.To()
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) || len(got) > 300 {
			t.Errorf("%+v, %.50v: %.400s, want %s", c.volume, c.claim, got, c.want)
		}
	}
}
