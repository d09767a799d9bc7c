package requests

import (
	"context"
	"errors"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Such a standby may have the only copy of the newest data, and no snapshot keeps it.
func TestResyncAsksBeforeAStandbyLosesItsPoint(t *testing.T) {
	scheme, declined := runtime.NewScheme(), errors.New("declined")
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	for _, reason := range []string{"OtherHistory", "StoreWentBack"} {
		r := &v1alpha1.Replication{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db"}, Status: v1alpha1.ReplicationStatus{
			Phase:      v1alpha1.PhaseStandby,
			Conditions: []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: reason}}}}
		s := Site{Client: fake.NewClientBuilder().WithScheme(scheme).WithObjects(r).Build(), Key: client.ObjectKeyFromObject(r),
			Say: t.Logf, Confirm: func() error { return declined }}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // no operator answers a request
		if err := s.Resync(ctx); !errors.Is(err, declined) {
			t.Errorf("%s: it has not asked: %v", reason, err)
		}
		cancel()
	}
}
