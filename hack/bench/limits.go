package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/local"
)

// limitCase is a load under limits.
type limitCase struct {
	work
	limits block.Limits
}

var (
	rateCases = []limitCase{
		{work{"read", 4 << 10, 1}, block.Limits{IOPS: 1000}},
		{work{"read", 4 << 10, 32}, block.Limits{IOPS: 5000}},
		{work{"write", 4 << 10, 32}, block.Limits{WriteIOPS: 100}},
		{work{"write", 4 << 10, 32}, block.Limits{WriteIOPS: 2000}},
		{work{"seqread", 128 << 10, 8}, block.Limits{ReadBPS: 100 << 20}},
		{work{"seqwrite", 128 << 10, 8}, block.Limits{BPS: 20 << 20}},
	}
	noiseCases = []limitCase{
		{}, // no load
		{work{"write", 4 << 10, 32}, block.Limits{}},
		{work{"write", 4 << 10, 32}, block.Limits{IOPS: 1000}},
		{work{"seqwrite", 128 << 10, 8}, block.Limits{}},
		{work{"seqwrite", 128 << 10, 8}, block.Limits{BPS: 20 << 20}},
	}
	neighbourWork = []work{{"read", 4 << 10, 1}, {"flush", 4 << 10, 1}}
)

// measureLimits prints the rates of a volume under limits, and the latencies of a neighbour on the
// same CPUs and disk.
func (o options) measureLimits(ctx context.Context) (err error) {
	var volumes []*caskVolume
	defer func() {
		for _, v := range volumes {
			err = errors.Join(err, v.close())
		}
	}()
	for _, name := range []string{"noisy", "neighbour"} {
		v, err := newVolume(ctx, volumeOptions{name: name, bin: o.firstBin(), replicas: o.replicas[0], frontend: o.fronts[0], o: o})
		if v != nil {
			volumes = append(volumes, v)
		}
		if err != nil {
			return err
		}
		if _, err := v.run(ctx, cases[0]); err != nil { // fills it
			return err
		}
	}
	for range o.rounds {
		if err := o.measureRates(ctx, volumes[0]); err != nil {
			return err
		}
		if err := o.measureNeighbour(ctx, volumes[0], volumes[1]); err != nil {
			return err
		}
	}
	return nil
}

func (o options) firstBin() string {
	_, dir, _ := strings.Cut(o.bins[0], "=")
	return dir
}

// runLoad returns the requests per second and their latencies.
func (o options) runLoad(ctx context.Context, v *caskVolume, w work) (iops float64, latencies []time.Duration, err error) {
	l, began := newLoad(v.dev, w, o.span), time.Now()
	err = l.run(ctx, o.time)
	return float64(len(l.latencies)) / time.Since(began).Seconds(), l.latencies, err
}

func newTable(head string) *tabwriter.Writer {
	t := tabwriter.NewWriter(os.Stdout, 0, 8, 3, ' ', 0)
	fmt.Fprintln(t, "\n"+head)
	return t
}

func (o options) measureRates(ctx context.Context, v *caskVolume) error {
	table := newTable("LOAD\tLIMITS\tIOPS\tMiB/s\tDEVIATION")
	for _, c := range rateCases {
		if err := local.SetLimits(ctx, v.dir, c.limits); err != nil {
			return err
		}
		settle(ctx, v.servers)
		iops, _, err := o.runLoad(ctx, v, c.work)
		if err != nil {
			return fmt.Errorf("%v with %v: %w", c.work, c.limits, err)
		}
		limit, got := c.limits.Rates()[0], iops
		if limit.OfBytes {
			got *= float64(c.bs)
		}
		fmt.Fprintf(table, "%v\t%v\t%.0f\t%.1f\t%+.1f%%\n", c.work, c.limits, iops, iops*float64(c.bs)/(1<<20), 100*(got/float64(limit.PerSecond)-1))
	}
	return table.Flush()
}

func (o options) measureNeighbour(ctx context.Context, noisy, neighbour *caskVolume) error {
	table := newTable("NEIGHBOUR\tNOISE\tITS LIMITS\tITS IOPS\tIOPS\tP50 µs\tP99 µs")
	for _, w := range neighbourWork {
		for _, c := range noiseCases {
			if err := local.SetLimits(ctx, noisy.dir, c.limits); err != nil {
				return err
			}
			settle(ctx, slices.Concat(noisy.servers, neighbour.servers))
			var noise errgroup.Group
			name, noiseIOPS := "none", 0.0
			if c.qd > 0 {
				name = c.String()
				noise.Go(func() (err error) { // ends after o.time
					noiseIOPS, _, err = o.runLoad(ctx, noisy, c.work)
					return err
				})
			}
			iops, latencies, err := o.runLoad(ctx, neighbour, w)
			if err := errors.Join(err, noise.Wait()); err != nil {
				return fmt.Errorf("%v next to %s: %w", w, name, err)
			}
			p50, p99, _ := percentiles(latencies)
			fmt.Fprintf(table, "%v\t%s\t%v\t%.0f\t%.0f\t%.0f\t%.0f\n", w, name, c.limits, noiseIOPS, iops, p50, p99)
		}
	}
	return table.Flush()
}
