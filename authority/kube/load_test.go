package kube

import (
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/target"
)

func TestReportThrottled(t *testing.T) {
	f := newFake()
	expect := func(v *Volume, throttled, want bool, writes int) {
		t.Helper()
		before := f.updates
		err := v.ReportThrottled(t.Context(), target.Throttling{AtLimit: throttled})
		if has := meta.IsStatusConditionTrue(f.status().Conditions, v1alpha1.ConditionThrottled); err != nil || has != want || f.updates-before != writes {
			t.Errorf("throttled is %v after %d writes: %v", has, f.updates-before, err)
		}
	}
	old, next := open(f, "pod-1", "n0"), open(f, "pod-2", "n1")
	expect(old, true, false, 0) // it has no epoch yet
	acquire(t, old)
	expect(old, false, false, 0)
	expect(old, true, true, 1)
	expect(old, true, true, 0)
	acquire(t, next)
	expect(old, false, true, 0)
	expect(next, false, false, 1)
	expect(next, false, false, 0)
}

func TestLimitsReachTheTarget(t *testing.T) {
	f := newFake()
	v := open(f, "pod-1", "n0")
	acquire(t, v)
	bandwidth := resource.MustParse("20Mi")
	for _, c := range []struct {
		spec v1alpha1.IOLimits
		want block.Limits
	}{{v1alpha1.IOLimits{MaxIops: 200, MaxReadBps: &bandwidth}, block.Limits{IOPS: 200, ReadBPS: 20 << 20}}, {}} {
		_, changed, _ := v.Settings()
		f.edit(func(obj *v1alpha1.Volume) { obj.Spec.IOLimits = c.spec })
		if _, err := v.read(t.Context()); err != nil {
			t.Fatal(err)
		}
		select {
		case <-changed:
		default:
			t.Errorf("the target is not told of %v", c.want)
		}
		if s, _, err := v.Settings(); err != nil || s.Limits != c.want {
			t.Errorf("%v, %v; want %v", s.Limits, err, c.want)
		}
	}
}
