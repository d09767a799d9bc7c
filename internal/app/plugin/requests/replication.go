package requests

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

const (
	// requestLasts covers an operator that restarts, and clocks that differ a little.
	requestLasts = 5 * time.Minute
	// newsWithin is how long a site may take to see what another one has stored.
	newsWithin = 5 * time.Second
	// storeWithin is how long a forced promotion waits for a store that does not answer.
	storeWithin = 30 * time.Second
	// measuredWithin is how long a resync waits for the sizes that it shows.
	measuredWithin = 30 * time.Second
)

// Site changes the phase of one Replication. Each method waits for the result.
type Site struct {
	Client client.Client
	Key    client.ObjectKey
	// Say prints a line. Confirm returns nil if the person agrees with what was said.
	Say     func(format string, args ...any)
	Confirm func() error
}

// Promotion has the options of Promote.
type Promotion struct {
	Force bool // the primary need not have been demoted
	Local bool // use the data of this site, and do not ask the store
}

func (s Site) get(ctx context.Context) (*v1alpha1.Replication, error) {
	r := new(v1alpha1.Replication)
	err := s.Client.Get(ctx, s.Key, r)
	switch {
	case apierrors.IsNotFound(err):
		return nil, fmt.Errorf("there is no Replication %s; see kubectl get replications -A", s.Key)
	case err == nil && !strings.HasPrefix(r.Status.Token, string(r.UID)):
		return nil, fmt.Errorf("the operator has not seen Replication %s yet; check that it runs, and try again", s.Key)
	}
	return r, err
}

// await reads the Replication until done. It prints each new reason why that is not Ready.
func (s Site) await(ctx context.Context, r *v1alpha1.Replication, done func() bool) error {
	said := describeProblem(r)
	return wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		next := new(v1alpha1.Replication)
		if err := s.Client.Get(ctx, s.Key, next); err != nil {
			return false, err
		}
		if *r = *next; done() {
			return true, nil
		}
		if now := describeProblem(r); now != said && now != "" {
			s.Say("waiting: %s", now)
			said = now
		}
		return false, nil
	})
}

func describeProblem(r *v1alpha1.Replication) string {
	if c := meta.FindStatusCondition(r.Status.Conditions, v1alpha1.ConditionReady); c != nil && c.Status == metav1.ConditionFalse {
		return c.Message
	}
	return ""
}

// awaitBriefly gives news some time to arrive. It is no error if they do not.
func (s Site) awaitBriefly(ctx context.Context, r *v1alpha1.Replication, within time.Duration, done func() bool) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	s.Say = func(string, ...any) {}
	_ = s.await(ctx, r, done)
}

// request asks for something of the version that the person has seen, and waits for the phase.
func (s Site) request(ctx context.Context, r *v1alpha1.Replication, q v1alpha1.ReplicationRequest, passing, wanted string) error {
	q.Token, q.Deadline = r.Status.Token, time.Now().Add(requestLasts).UTC().Truncate(time.Second)
	if r.Status.Stored != nil {
		q.Owner = r.Status.Stored.Owner
	}
	text, _ := json.Marshal(q) // plain data
	patch, _ := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": map[string]string{v1alpha1.AnnotationRequest: string(text)}}})
	if err := s.Client.Patch(ctx, r, client.RawPatch(types.MergePatchType, patch)); err != nil {
		return err
	}
	err := s.await(ctx, r, func() bool {
		a := r.Status.Answer
		return r.Status.Token != q.Token && (r.Status.Phase != passing || a == nil || a.Token != q.Token || a.Refused != "")
	})
	switch a := r.Status.Answer; {
	case err != nil:
		return fmt.Errorf("the %s has no result yet, and may go on; see kubectl describe replication -n %s %s: %w", q.Action, r.Namespace, r.Name, err)
	case a == nil || a.Token != q.Token:
		return fmt.Errorf("the Replication has changed meanwhile, and is %s now; try again", r.Status.Phase)
	case a.Refused != "":
		return errors.New(a.Refused)
	case r.Status.Phase != wanted:
		return fmt.Errorf("the Replication is %s, not %s: %s", r.Status.Phase, wanted, describeProblem(r))
	}
	return nil
}

// Demote hands the series over, once the claims are detached.
func (s Site) Demote(ctx context.Context) error {
	r, err := s.get(ctx)
	if err != nil {
		return err
	}
	if r.Status.Phase != v1alpha1.PhaseStandby {
		err = s.request(ctx, r, v1alpha1.ReplicationRequest{Action: v1alpha1.ActionDemote}, v1alpha1.PhaseDemoting, v1alpha1.PhaseStandby)
	}
	if err == nil {
		s.Say("%s is a standby; run kubectl cask promote at the site that is to be the primary", s.Key)
	}
	return err
}

// Promote makes this site the primary.
func (s Site) Promote(ctx context.Context, o Promotion) error {
	r, err := s.get(ctx)
	if err != nil {
		return err
	}
	st := &r.Status
	q := v1alpha1.ReplicationRequest{Action: v1alpha1.ActionPromote, Force: o.Force}
	serves := st.Phase == v1alpha1.PhaseDemoting || st.Phase == v1alpha1.PhasePrimary && findReason(r) != "StoreWentBack"
	switch {
	case serves:
		q.Force = false
	case o.Force:
		if !o.Local {
			if err := s.awaitStore(ctx, r); err != nil {
				return err
			}
		}
		q.Local = o.Local || hasLostSeries(r)
		s.describeLoss(r, q)
		if err := s.Confirm(); err != nil {
			return err
		}
	default:
		s.awaitBriefly(ctx, r, newsWithin, func() bool { return st.Stored != nil && st.Stored.Released })
	}
	if err := s.request(ctx, r, q, v1alpha1.PhasePromoting, v1alpha1.PhasePrimary); err != nil {
		return err
	}
	if findReason(r) == v1alpha1.ReasonStaleAttachment {
		s.Say("%s is the primary, but %s", s.Key, describeProblem(r))
	} else {
		s.Say("%s is the primary, and pods can use its claims", s.Key)
	}
	if p := st.Point; p != nil && p.Purpose == v1alpha1.PurposePromote && !serves {
		s.Say("they have %s", describePoint(&p.ReplicationPoint))
	}
	return nil
}

func findReason(r *v1alpha1.Replication) string {
	if c := meta.FindStatusCondition(r.Status.Conditions, v1alpha1.ConditionReady); c != nil {
		return c.Reason
	}
	return ""
}

// awaitStore leaves it to the person to give the store up. An outage may be brief, and a promotion
// without the store loses newer points and lets the old primary go on.
func (s Site) awaitStore(ctx context.Context, r *v1alpha1.Replication) error {
	readable := func() bool { return meta.IsStatusConditionTrue(r.Status.Conditions, v1alpha1.ConditionStoreReadable) }
	if readable() {
		return nil
	}
	s.Say("waiting for the store: %s", describeStore(r))
	if s.awaitBriefly(ctx, r, storeWithin, readable); readable() {
		return nil
	}
	return fmt.Errorf("nothing was changed, because the store cannot be read: %s; try again, or add --local to use the data of this site", describeStore(r))
}

func describeStore(r *v1alpha1.Replication) string {
	if c := meta.FindStatusCondition(r.Status.Conditions, v1alpha1.ConditionStoreReadable); c != nil {
		return c.Message
	}
	return "its state is not known yet"
}

// hasLostSeries reports whether the store answers, and lacks the series that this site has followed.
func hasLostSeries(r *v1alpha1.Replication) bool {
	reason := findReason(r)
	return reason == "StoreWentBack" || reason == "NoSeries" || reason == "OtherHistory"
}

func describePoint(p *v1alpha1.ReplicationPoint) string {
	if p == nil || p.Time == nil {
		return "no point"
	}
	return fmt.Sprintf("point %d of %s, %s old", p.Number, p.Time.UTC().Format(time.DateTime+" MST"), duration.HumanDuration(max(0, time.Since(p.Time.Time))))
}

func (s Site) describeLoss(r *v1alpha1.Replication, q v1alpha1.ReplicationRequest) {
	st := &r.Status
	var own *v1alpha1.ReplicationPoint
	if st.Point != nil {
		own = &st.Point.ReplicationPoint
	}
	standby := st.Phase == v1alpha1.PhaseStandby || st.Phase == v1alpha1.PhasePromoting && st.Takeover.Phase == v1alpha1.PhaseStandby
	switch {
	case !standby:
		s.Say("The claims keep the data of this site. It replaces that of the other site, which has published %s.", describePoint(st.Stored))
	case q.Local:
		s.Say("The claims get what this site has: %s. What the primary wrote after that is missing.", describePoint(own))
	default:
		s.Say("The claims get the newest point in the store, now %s. What the primary wrote after that is missing.", describePoint(st.Stored))
		s.Say("If it cannot be read, they get what this site has: %s.", describePoint(own))
	}
	if q.Local {
		s.Say("The promotion does not wait for the store, so nothing stops the old primary now. Stop its pods yourself.")
		return
	}
	s.Say("The old primary stops when it next reads the store, and keeps its data.")
}

// Resync makes this site a standby of the one that has replaced it.
func (s Site) Resync(ctx context.Context) error {
	r, err := s.get(ctx)
	if err != nil {
		return err
	}
	st := &r.Status
	if st.Phase == v1alpha1.PhasePrimary { // it may just have come back
		s.awaitBriefly(ctx, r, newsWithin, func() bool { return st.Phase != v1alpha1.PhasePrimary })
	}
	s.awaitBriefly(ctx, r, measuredWithin, func() bool { return st.Phase != v1alpha1.PhaseSuperseded || isMeasured(st) })
	q := v1alpha1.ReplicationRequest{Action: v1alpha1.ActionResync}
	switch st.Phase {
	case v1alpha1.PhaseSuperseded, v1alpha1.PhaseRefused, v1alpha1.PhaseStandby:
		if q.Claims = s.describeOverwrite(r); len(q.Claims) > 0 || hasLostSeries(r) {
			err = s.Confirm()
		}
	}
	if err == nil {
		err = s.request(ctx, r, q, v1alpha1.PhaseResyncing, v1alpha1.PhaseStandby)
	}
	if err != nil {
		return err
	}
	for _, c := range st.Claims {
		if c.Kept != "" {
			s.Say("VolumeSnapshot %s has what claim %s had; delete it when you no longer need it", c.Kept, c.Name)
		}
	}
	s.Say("%s is a standby, and fetches the differences; kubectl get replications shows its point", s.Key)
	return nil
}

func isMeasured(st *v1alpha1.ReplicationStatus) bool {
	measured := false
	for _, c := range st.Claims {
		if c.Diverged && c.UnpublishedBytes == nil {
			return false
		}
		measured = measured || c.Diverged
	}
	return measured
}

// describeOverwrite returns the claims that it has named.
func (s Site) describeOverwrite(r *v1alpha1.Replication) (claims []string) {
	for _, c := range r.Status.Claims {
		if !c.Diverged {
			continue
		}
		amount := "all its data"
		if n := c.UnpublishedBytes; n != nil {
			amount = fmt.Sprintf("up to %.1f MiB (%d bytes) that this site wrote after its last point", float64(*n)/(1<<20), *n)
		}
		claims = append(claims, c.Name)
		s.Say("Claim %s: %s will be overwritten. A VolumeSnapshot keeps the claim as it is now.", c.Name, amount)
	}
	if hasLostSeries(r) {
		s.Say("The standby claims will be overwritten with older data, or that of another history. Nothing keeps what they have now.")
	}
	if len(claims) > 0 && r.Status.Stored != nil {
		s.Say("They get the data of site %s: %s.", r.Status.Stored.Owner, describePoint(r.Status.Stored))
		s.Say("If that site was promoted with an older point than the last one of this site, the writes in between are overwritten too.")
	}
	return claims
}
