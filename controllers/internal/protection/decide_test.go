package protection

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

var noon = time.Date(2026, 3, 31, 12, 0, 0, 0, time.UTC)

// hourly has the claims a and b, each with good snapshots from 10 to 12 o'clock, at 12:30.
func hourly() state {
	f := state{now: noon.Add(30 * time.Minute), claims: []claim{{name: "a"}, {name: "b"}},
		policy: &v1alpha1.ProtectionPolicy{Spec: v1alpha1.ProtectionPolicySpec{Schedule: " @Hourly ", Keep: v1alpha1.Keep{Last: 3}}}}
	for ago := range 3 {
		for _, c := range f.claims {
			f.snapshots = append(f.snapshots, snapshot{name: fmt.Sprint(c.name, 12-ago), claims: []string{c.name}, at: noon.Add(-time.Duration(ago) * time.Hour), ready: true})
		}
	}
	return f
}

// unusedA has claim a unused between two times, counted from noon. The second one is now.
func unusedA(since, until time.Duration) func(*state) {
	return func(f *state) {
		f.now = noon.Add(until)
		f.claims[0].unusedSince, f.claims[0].unusedUntil = noon.Add(since), f.now
	}
}

func TestDecide(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*state)
		want   string // taken, deleted, the reason of Protected
	}{
		"nothing is due":  {func(*state) {}, "[] [] OnSchedule"},
		"due":             {func(f *state) { f.now = noon.Add(time.Hour) }, "[[a] [b]] [] OnSchedule"},
		"missed for days": {func(f *state) { f.now = noon.AddDate(0, 0, 9) }, "[[a] [b]] [] Late"},
		"a sleeps":        {unusedA(-time.Hour, 9*day), "[[b]] [] Late"},
		"a, alone":        {func(f *state) { unusedA(-time.Hour, 9*day)(f); f.claims = f.claims[:1] }, "[] [] OnSchedule"},
		"a has woken":     {func(f *state) { unusedA(-time.Hour, 9*day)(f); f.claims, f.now = f.claims[:1], f.now.Add(time.Minute) }, "[[a]] [] OnSchedule"},
		"a was used last": {func(f *state) { unusedA(time.Minute, 9*day)(f); f.claims = f.claims[:1] }, "[[a]] [] Late"},
		"new":             {func(f *state) { f.snapshots, f.policy.CreationTimestamp.Time = nil, f.now }, "[] [] OnSchedule"},
		"too many":        {func(f *state) { f.policy.Spec.Keep.Last = 2 }, "[] [a10 b10] OnSchedule"},
		"keeps none":      {func(f *state) { f.policy.Spec.Keep.Last = 0 }, "[] [a11 a10 b11 b10] OnSchedule"},
		"not ready yet":   {func(f *state) { f.now, f.snapshots[0].ready, f.policy.Spec.Keep.Last = noon, false, 2 }, "[] [b10] OnSchedule"},
		"never ready":     {func(f *state) { f.snapshots[0].ready = false }, "[[a]] [a12] OnSchedule"},
		"not bound":       {func(f *state) { f.now, f.claims[0].unfit = noon.Add(time.Hour), "x" }, "[[b]] [] OnSchedule"},
		"claim is gone":   {func(f *state) { f.claims, f.policy.Spec.Keep.Last = f.claims[1:], 2 }, "[] [b10] OnSchedule"},
		"together": {func(f *state) {
			f.now, f.snapshots, f.policy.Spec.Together = noon.Add(time.Hour), f.snapshots[:2], true
		}, "[[a b]] [] OnSchedule"},
		"pool is short":    {func(f *state) { f.claims[0].short = "p" }, "[] [a10] OnSchedule"},
		"short, last good": {func(f *state) { f.claims[0].short, f.snapshots = "p", f.snapshots[:2] }, "[] [] OnSchedule"},
		"short, just now":  {func(f *state) { f.claims[0].short, f.policy.Status.LastEarlyDeletion = "p", &metav1.Time{Time: f.now} }, "[] [] OnSchedule"},
		"paused":           {func(f *state) { f.policy.Spec.Paused, f.policy.Spec.Keep.Last = true, 1 }, "[] [] Paused"},
		"no claims":        {func(f *state) { f.claims = nil }, "[] [] NoClaims"},
		"no kinds":         {func(f *state) { f.snapshots, f.problem = nil, errors.New("x") }, "[] [] CannotList"},
		"never matches":    {func(f *state) { f.policy.Spec.Schedule = "0 0 30 2 *" }, "[] [] InvalidSchedule"},
		"too frequent":     {func(f *state) { f.policy.Spec.Schedule = "@every 1s" }, "[] [] InvalidSchedule"},
		"only a zone":      {func(f *state) { f.policy.Spec.Schedule = "TZ=UTC" }, "[] [] InvalidSchedule"},
		"unknown zone":     {func(f *state) { f.policy.Spec.TimeZone = "Berlin" }, "[] [] InvalidSchedule"},
		"another zone":     {func(f *state) { f.policy.Spec.TimeZone = "Asia/Kolkata" }, "[[a] [b]] [] OnSchedule"},
	} {
		f := hourly()
		c.change(&f)
		p := decide(f)
		if got := fmt.Sprintf("%v %v %s", p.take, p.delete, meta.FindStatusCondition(p.status.Conditions, v1alpha1.ConditionProtected).Reason); got != c.want || p.requeueAfter <= 0 {
			t.Errorf("%s: %s, again after %v; want %s", name, got, p.requeueAfter, c.want)
		}
	}
}

// TestMonths runs a policy hour by hour: what stays at the end was never deleted on the way.
func TestMonths(t *testing.T) {
	f := hourly()
	f.claims, f.snapshots, f.policy.Spec.Keep = f.claims[:1], nil, v1alpha1.Keep{Last: 1, Hourly: 2, Daily: 2, Weekly: 3, Monthly: 3}
	for f.now = noon.AddDate(0, -4, 0); f.now.Before(noon.Add(time.Hour)); f.now = f.now.Add(30 * time.Minute) {
		p := decide(f)
		f.snapshots = slices.DeleteFunc(f.snapshots, func(x snapshot) bool { return slices.Contains(p.delete, x.name) })
		for _, claims := range p.take {
			f.snapshots = slices.Insert(f.snapshots, 0, snapshot{name: f.now.Format("Jan2.15"), claims: claims, at: f.now, ready: true})
		}
	}
	var names []string
	for _, x := range f.snapshots {
		names = append(names, x.name)
	}
	if got := strings.Join(names, " "); got != "Mar31.12 Mar31.11 Mar30.23 Mar29.23 Mar22.23 Feb28.23 Jan31.23" {
		t.Error(got)
	}
}

// TestClaimMadeAgain: snapshots of a new volume never push out those of the one that had the
// claim's name before, and do not count as its protection.
func TestClaimMadeAgain(t *testing.T) {
	for name, c := range map[string]struct {
		recorded, together, gone bool
		short                    string
		want                     string // deleted
	}{
		"volumes recorded":        {recorded: true, want: "[]"},
		"of an earlier release":   {want: "[]"},
		"pool is short":           {recorded: true, short: "p", want: "[]"},
		"together":                {recorded: true, together: true, want: "[old10]"},
		"together, deleted again": {recorded: true, together: true, gone: true, want: "[old10]"},
	} {
		f := hourly()
		f.policy.Spec.Keep.Last, f.policy.Spec.Together = 1, c.together
		f.claims = []claim{{name: "a", volume: "new", created: noon.Add(-time.Minute), short: c.short}}
		f.snapshots = nil
		for ago, volume := range []string{"new", "old", "old"} {
			x := snapshot{name: fmt.Sprint(volume, 12-ago), claims: []string{"a"}, at: noon.Add(-time.Duration(ago) * time.Hour), ready: true}
			if c.recorded { // a restore from a backup gives all objects new times
				x.volumes, f.claims[0].created = []string{volume}, time.Time{}
			}
			f.snapshots = append(f.snapshots, x)
		}
		if c.gone {
			f.claims[0].name = "b"
		}
		if got := fmt.Sprint(decide(f).delete); got != c.want {
			t.Errorf("%s: deleted %s, want %s", name, got, c.want)
		}
		f.snapshots = f.snapshots[1:]
		if last := decide(f).status.Claims[0].LastGood; last != "" {
			t.Errorf("%s: %s counts as a snapshot of the new volume", name, last)
		}
	}
}
