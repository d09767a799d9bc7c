package controller

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// readerLease is how long a volume stays awake, at least, after a request for its changed blocks.
const readerLease = 5 * time.Minute

// keepAwake wakes a volume for a reader that has no attachment, and waits for its target.
func (s *Server) keepAwake(ctx context.Context, v *v1alpha1.Volume) error {
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		if err := s.opt.Client.Get(ctx, client.ObjectKeyFromObject(v), v); err != nil {
			return err
		}
		if until, _ := v.AwakeUntil(); !v.MaySleep() || time.Until(until) > readerLease {
			return nil
		}
		metav1.SetMetaDataAnnotation(&v.ObjectMeta, v1alpha1.AnnotationAwakeUntil, time.Now().Add(2*readerLease).UTC().Format(time.RFC3339))
		return s.opt.Client.Update(ctx, v)
	})
	if err != nil {
		return fromAPI(err, "wake volume "+v.Name)
	}
	return s.awaitAwake(ctx, v)
}

// awaitAwake waits until a volume that slept has a target that serves. It keeps v current.
func (s *Server) awaitAwake(ctx context.Context, v *v1alpha1.Volume) error {
	err := s.until(ctx, s.opt.PublishTimeout, func(ctx context.Context) (bool, error) {
		if v.Status.Awake() {
			return true, nil
		}
		var now v1alpha1.Volume
		if err := s.opt.Client.Get(ctx, client.ObjectKeyFromObject(v), &now); err != nil {
			return false, fromAPI(err, "get volume "+v.Name)
		}
		*v = now
		return v.Status.Awake(), nil
	})
	if errors.Is(err, errNotYet) {
		return status.Errorf(codes.Unavailable, "volume %s has not woken yet: %s; see kubectl cask explain %[1]s", v.Name, s.whyNotAwake(v))
	}
	return err
}

func (s *Server) whyNotAwake(v *v1alpha1.Volume) string {
	if v.Status.SleepPhase() != v1alpha1.PhaseWaking {
		return "the operator has not begun to wake it; check that cask-operator runs in namespace " + s.opt.Namespace
	}
	for _, typ := range []string{v1alpha1.ConditionPlaced, v1alpha1.ConditionSecret, v1alpha1.ConditionPeers, v1alpha1.ConditionReachable,
		v1alpha1.ConditionPodsReady, v1alpha1.ConditionServing} {
		c := meta.FindStatusCondition(v.Status.Conditions, typ)
		if c != nil && c.Status == metav1.ConditionFalse && (typ != v1alpha1.ConditionPlaced || c.Reason == v1alpha1.ReasonServiceRefused) {
			return c.Reason + ": " + c.Message
		}
	}
	return "its target starts"
}
