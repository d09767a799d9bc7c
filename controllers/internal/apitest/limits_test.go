package apitest_test

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/internal/rules/settings"
)

// patchLimits: the schema accepts the same range as the parameters and the target.
func patchLimits(t *testing.T, c client.Client) {
	v := volume("limits")
	if err := c.Create(t.Context(), v); err != nil {
		t.Fatal(err)
	}
	for _, kind := range []struct {
		fields, good, bad []string
		want              string
	}{
		{[]string{"maxIops", "maxReadIops", "maxWriteIops"}, []string{"100", "10000000", "0"}, []string{"99", "-1", "10000001"}, "from 100 "},
		{[]string{"maxBps", "maxReadBps", "maxWriteBps"}, []string{`"10M"`, `"1Ti"`, "20000000", "0", `"0"`}, []string{"9999999", `"9Mi"`, `"100m"`, `"-1G"`, `"2Ti"`}, "from 10M "},
		{[]string{"burst"}, []string{`"100ms"`, `"1h"`}, []string{`"99ms"`, `"61m"`, `"10"`, `"1d"`}, "from 100ms"},
	} {
		for _, field := range kind.fields {
			patch := func(value string) error {
				v = volume("limits")
				return c.Patch(t.Context(), v, client.RawPatch(types.MergePatchType, fmt.Appendf(nil, `{"spec":{%q:%s}}`, field, value)))
			}
			for _, value := range append(kind.good, "null") {
				if err := patch(value); err != nil || settings.LimitsOf(v.Spec.IOLimits).Check() != nil {
					t.Errorf("%s %s gives %v: %v", field, value, settings.LimitsOf(v.Spec.IOLimits), err)
				}
			}
			for _, value := range kind.bad {
				if err := patch(value); err == nil || !strings.Contains(err.Error(), kind.want) {
					t.Errorf("%s %s: %v, want %q", field, value, err, kind.want)
				}
			}
		}
	}
}
