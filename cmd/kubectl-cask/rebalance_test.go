//go:build !without_kubernetes

package main

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/explain"
)

// unevenPool has six volumes on one of two nodes, so three move.
func unevenPool(t *testing.T) client.Client {
	t.Helper()
	pool := &v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: "pool"}}
	all := []client.Object{pool}
	for _, name := range []string{"old", "new"} {
		all = append(all, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}})
		pool.Status.Nodes = append(pool.Status.Nodes, v1alpha1.PoolNode{Name: name, Ready: true, Available: resource.MustParse("11Gi")})
	}
	for i := range 6 {
		v := volume(fmt.Sprint("v", i), v1alpha1.VolumeHealthy)
		v.Spec.Replicas, v.Status.Voters = 1, []string{"r0"}
		v.Status.Replicas = []v1alpha1.VolumeReplica{{ID: "r0", Node: "old", Pool: "pool", State: v1alpha1.ReplicaInSync}}
		all = append(all, v)
	}
	s := runtime.NewScheme()
	must(t, explain.AddToScheme(s))
	return fake.NewClientBuilder().WithScheme(s).WithStatusSubresource(&v1alpha1.Volume{}).WithObjects(all...).Build()
}

// endMoves ends the requested moves, and returns how many there were.
func endMoves(t *testing.T, c client.Client, failed string) (n int) {
	t.Helper()
	var all v1alpha1.VolumeList
	must(t, c.List(t.Context(), &all))
	for _, v := range all.Items {
		if v.Status.Moving() {
			v.Status.Move.Ended, v.Status.Move.Failed = new(metav1.Now()), failed
			must(t, c.Status().Update(t.Context(), &v))
			n++
		}
	}
	return n
}

func TestRebalance(t *testing.T) {
	for _, c := range []struct {
		args, failed string
		batches      string // the number of moves in progress, once a minute
		want         string
	}{
		{"", "", "", "Moves: 3."},
		{"POOL --tolerance=99%", "", "", "Nothing to move."},
		{"--tolerance=0.1", "", "", "such as 10 or 10%"},
		{"other", "", "", `no StoragePool "other"; name one of pool`},
		{"--run", "", "21", "v2 r0 from old to new: done"},
		{"--run", "it is full", "2", "error: v0 r0 from old to new: it is full"},
		{"--run --timeout=12s", "", "2", "2 moves continue, and 1 have not begun"},
	} {
		synctest.Test(t, func(t *testing.T) {
			api := unevenPool(t)
			root := newRoot("cask", &cluster{reader: api})
			var out bytes.Buffer
			root.SetOut(&out)
			root.SetArgs(strings.Fields("rebalance " + c.args))
			result := make(chan error, 1)
			go func() { result <- root.ExecuteContext(t.Context()) }() // ends with the last move, or its timeout
			batches := ""
			for range 4 {
				time.Sleep(time.Minute + time.Second)
				if n := endMoves(t, api, c.failed); n > 0 {
					batches += fmt.Sprint(n)
				}
			}
			if err := <-result; err != nil {
				fmt.Fprint(&out, "error: ", err)
			}
			if batches != c.batches || !strings.Contains(out.String(), c.want) {
				t.Errorf("%q: batches %q, want %q and %q in:\n%s", c.args, batches, c.batches, c.want, &out)
			}
		})
	}
}

func TestPlanNamesFailedMove(t *testing.T) {
	api := unevenPool(t)
	var v v1alpha1.Volume
	must(t, api.Get(t.Context(), client.ObjectKey{Name: "v0"}, &v))
	v.Status.Move = &v1alpha1.VolumeMove{Node: "new", Pool: "pool", Ended: new(metav1.Now()), Failed: "it is short of pod slots"}
	must(t, api.Status().Update(t.Context(), &v))
	root := newRoot("cask", &cluster{reader: api})
	var out bytes.Buffer
	root.SetOut(&out)
	root.SetArgs([]string{"rebalance"})
	must(t, root.ExecuteContext(t.Context()))
	if want := "new gets no replica for up to an hour, because a move to it has failed: volume v0: it is short of pod slots"; !strings.Contains(out.String(), want) {
		t.Errorf("%q is not in:\n%s", want, &out)
	}
}
