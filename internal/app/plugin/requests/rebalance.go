package requests

import (
	"context"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/moves"
)

const rebalancePollInterval = 5 * time.Second

// ReadCluster reads what a plan depends on.
func ReadCluster(ctx context.Context, r client.Reader) (*moves.Cluster, error) {
	var volumes v1alpha1.VolumeList
	var pools v1alpha1.StoragePoolList
	var nodes corev1.NodeList
	for _, list := range []client.ObjectList{&volumes, &pools, &nodes} {
		if err := r.List(ctx, list); err != nil {
			return nil, fmt.Errorf("list Volumes, StoragePools and Nodes: %w", err)
		}
	}
	return &moves.Cluster{Now: time.Now(), Volumes: volumes.Items, Pools: pools.Items, Nodes: nodes.Items}, nil
}

// WritePlan shows the usage of a pool's nodes and the moves.
func WritePlan(out io.Writer, pool string, plan moves.Plan, tolerancePercent int32) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	before, after := plan.Spread()
	fmt.Fprintf(w, "Pool %s: the usage of its nodes differs by %.0f points; the tolerance is %d.\n\nNODE\tNOW\tAFTER\n", pool, 100*before, tolerancePercent)
	for _, n := range plan.Nodes {
		fmt.Fprintf(w, "%s\t%.0f%%\t%.0f%%\n", n.Node, 100*n.Before, 100*n.After)
	}
	if len(plan.Moves) > 0 {
		fmt.Fprintln(w, "\nVOLUME\tREPLICA\tFROM\tTO\tRESERVED")
	}
	var bytes int64
	for _, m := range plan.Moves {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", m.Volume, m.Replica, m.From, m.To, formatGiB(m.Bytes))
		bytes += m.Bytes
	}
	if len(plan.Moves) == 0 {
		fmt.Fprintln(w, "\nNothing to move.")
	} else {
		fmt.Fprintf(w, "\nMoves: %d. They copy at most %s.\n", len(plan.Moves), formatGiB(bytes))
	}
	for _, n := range plan.Nodes {
		if n.Failed != "" {
			fmt.Fprintf(w, "Node %s gets no replica for up to an hour, because a move to it has failed: %s.\n", n.Node, n.Failed)
		}
	}
	if after > float64(tolerancePercent)/100 {
		fmt.Fprintf(w, "A difference of %.0f points remains. The other replicas are too large, are needed in their zone or next to their pod, "+
			"or belong to a volume that is busy or cannot move to the emptier nodes.\n", 100*after)
	}
	if plan.Degraded != "" {
		fmt.Fprintf(w, "No move begins while volume %s is degraded; see: kubectl cask explain %[1]s\n", plan.Degraded)
	}
	return w.Flush()
}

func formatGiB(bytes int64) string { return fmt.Sprintf("%.1fGi", float64(bytes)/(1<<30)) }

// Rebalancing requests the moves of one plan, a few at a time.
type Rebalancing struct {
	Client    client.Client
	Out       io.Writer
	Pool      string
	Remaining []moves.Move

	running  []moves.Move
	degraded string // as told last
}

// Run returns when all moves have ended, or one has failed. When ctx ends before, the moves in
// progress continue, and no others begin.
func (r *Rebalancing) Run(ctx context.Context) error {
	poll := time.NewTicker(rebalancePollInterval)
	defer poll.Stop()
	for {
		if err := r.step(ctx); err != nil || len(r.Remaining)+len(r.running) == 0 {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("pool %s: %d moves continue, and %d have not begun; run the command again for those: %w", r.Pool, len(r.running), len(r.Remaining), ctx.Err())
		case <-poll.C:
		}
	}
}

func (r *Rebalancing) step(ctx context.Context) error {
	c, err := ReadCluster(ctx, r.Client)
	if err != nil {
		return err
	}
	if err := r.collectResults(c); err != nil {
		return err
	}
	progress := moves.Continue(c, r.Pool, r.Remaining)
	if progress.Degraded != r.degraded && progress.Degraded != "" && len(r.Remaining) > 0 {
		fmt.Fprintf(r.Out, "waiting: volume %s is degraded\n", progress.Degraded)
	}
	r.degraded, r.Remaining = progress.Degraded, progress.Later
	for _, m := range progress.Obsolete {
		fmt.Fprintf(r.Out, "%s: skipped, because the volume has changed\n", describeMove(m))
	}
	for _, m := range progress.Start {
		if err := r.request(ctx, c, m); err != nil {
			return err
		}
	}
	return nil
}

func (r *Rebalancing) request(ctx context.Context, c *moves.Cluster, m moves.Move) error {
	v := findVolume(c, m.Volume)
	v.Status.Move = m.Request(c.Now)
	switch err := r.Client.Status().Update(ctx, v); {
	case apierrors.IsConflict(err), apierrors.IsNotFound(err):
		r.Remaining = slices.Insert(r.Remaining, 0, m)
	case err != nil:
		return fmt.Errorf("request a move of volume %s: %w", m.Volume, err)
	case v.Status.Move == nil:
		return fmt.Errorf("volume %s: the cluster has dropped the request; upgrade Cask with its CRDs to the release of this plugin", m.Volume)
	default:
		fmt.Fprintf(r.Out, "%s: copying\n", describeMove(m))
		r.running = append(r.running, m)
	}
	return nil
}

func (r *Rebalancing) collectResults(c *moves.Cluster) error {
	var running []moves.Move
	for _, m := range r.running {
		v := findVolume(c, m.Volume)
		if v == nil || v.DeletionTimestamp != nil {
			fmt.Fprintf(r.Out, "%s: the volume was deleted\n", describeMove(m))
			continue
		}
		switch asked := v.Status.Move; {
		case asked == nil || asked.Replica != m.Replica || asked.Node != m.To:
			fmt.Fprintf(r.Out, "%s: the volume no longer has this request\n", describeMove(m))
		case asked.Ended == nil:
			running = append(running, m)
		case asked.Failed != "":
			return fmt.Errorf("%s: %s. No data is lost. Run the command again for a new plan", describeMove(m), asked.Failed)
		default:
			fmt.Fprintf(r.Out, "%s: done\n", describeMove(m))
		}
	}
	r.running = running
	return nil
}

func findVolume(c *moves.Cluster, name string) *v1alpha1.Volume {
	if i := slices.IndexFunc(c.Volumes, func(v v1alpha1.Volume) bool { return v.Name == name }); i >= 0 {
		return &c.Volumes[i]
	}
	return nil
}

func describeMove(m moves.Move) string {
	return fmt.Sprintf("%s %s from %s to %s", m.Volume, m.Replica, m.From, m.To)
}
