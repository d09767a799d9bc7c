package metrics

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestReplication(t *testing.T) {
	r := &v1alpha1.Replication{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db"}}
	r.Status = v1alpha1.ReplicationStatus{Phase: v1alpha1.PhasePrimary, Idle: true,
		Point: &v1alpha1.ReplicationRound{ReplicationPoint: v1alpha1.ReplicationPoint{Time: new(metav1.NewTime(time.Unix(100, 0)))}}}
	got := scrape(t, r)
	expect(t, got, "cask_replication_lag", `cask_replication_lag_seconds{claim_namespace="shop",replication="db"} 0`)
	expect(t, got, "cask_replication_point", `cask_replication_point_timestamp_seconds{claim_namespace="shop",place="site",replication="db"} 100`)
}
