//go:build !without_kubernetes

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/requests"
	"github.com/cask-storage/cask/internal/rules/moves"
)

// rebalanceCommand shows a plan that evens out a pool, and can run it.
func rebalanceCommand(cl *cluster) *cobra.Command {
	c := &cobra.Command{
		Use: "rebalance [POOL]", Args: cobra.MaximumNArgs(1),
		Short: "Show which replicas would move to even out the nodes of a pool, and move them",
		Long: "Without --run nothing changes. A replica is copied before the old one is removed, and volumes stay in use.\n" +
			"POOL can be left out if there is only one.",
	}
	var tolerance percent
	c.Flags().Var(&tolerance, "tolerance", "difference between the usage of two nodes that needs no move (default that of the pool, or 10%)")
	run := c.Flags().Bool("run", false, "carry the plan out, and wait for it")
	cl.asking(c, func(ctx context.Context, w client.Client, args []string) error {
		job := &requests.Rebalancing{Client: w, Out: c.OutOrStdout(), Pool: strings.Join(args, "")}
		if err := showPlan(ctx, job, tolerance); err != nil || len(job.Remaining) == 0 {
			return err
		}
		if !*run {
			_, err := io.WriteString(job.Out, "Nothing was changed. To carry the plan out, add --run.\n")
			return err
		}
		return job.Run(ctx)
	})
	c.Flags().Lookup("timeout").Usage = "how long to wait; after that, moves in progress continue and no others begin"
	return c
}

// showPlan completes a job with its pool and its moves.
func showPlan(ctx context.Context, job *requests.Rebalancing, tolerance percent) error {
	c, err := requests.ReadCluster(ctx, job.Client)
	if err != nil {
		return err
	}
	pool, err := choosePool(c.Pools, job.Pool)
	if err != nil {
		return err
	}
	points := cmp.Or(int32(tolerance), moves.SettingsOf(pool).TolerancePercent)
	plan := moves.Rebalance(c, pool.Name, points)
	job.Pool, job.Remaining = pool.Name, plan.Moves
	return requests.WritePlan(job.Out, pool.Name, plan, points)
}

func choosePool(pools []v1alpha1.StoragePool, name string) (*v1alpha1.StoragePool, error) {
	var names []string
	for i, p := range pools {
		if strings.EqualFold(p.Name, strings.TrimSpace(name)) || name == "" && len(pools) == 1 {
			return &pools[i], nil
		}
		names = append(names, p.Name)
	}
	switch {
	case len(pools) == 0:
		return nil, errors.New("there is no StoragePool")
	case name == "":
		return nil, fmt.Errorf("there are several StoragePools; name one of %s", strings.Join(names, ", "))
	}
	return nil, fmt.Errorf("there is no StoragePool %q; name one of %s", name, strings.Join(names, ", "))
}

// percent is a flag from 1 to 99, with or without its sign.
type percent int32

func (p *percent) Type() string   { return "percent" }
func (p *percent) String() string { return strconv.Itoa(int(*p)) }

func (p *percent) Set(text string) error {
	n, err := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(text), "%")), 10, 32)
	if err != nil || n < 1 || n > 99 {
		return errors.New("write a whole number from 1 to 99, such as 10 or 10%")
	}
	*p = percent(n)
	return nil
}
