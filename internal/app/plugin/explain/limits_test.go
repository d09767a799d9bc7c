package explain

import (
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestLimitsAreExplained(t *testing.T) {
	v := healthy().volume
	expect := func(words string, times int) {
		t.Helper()
		var out strings.Builder
		if err := Write(&out, &Facts{Volume: v, Now: now}); err != nil || strings.Count(out.String(), words) != times {
			t.Errorf("want %q %d times: %v\n%s", words, times, err, &out)
		}
	}
	expect("I/O limits", 0)
	v.Spec.MaxIops = 500
	expect("maxIops 500", 1)
	expect("at its limit", 0)
	meta.SetStatusCondition(&v.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionThrottled, Status: metav1.ConditionTrue,
		LastTransitionTime: metav1.NewTime(now.Add(-5 * time.Minute))})
	expect("at its limit for 5m", 1)
	meta.SetStatusCondition(&v.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionServing, Status: metav1.ConditionFalse})
	expect("at its limit", 0)
}
