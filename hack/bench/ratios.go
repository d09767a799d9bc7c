package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
)

// roundsOf returns the rounds of r's case and system.
func roundsOf(rows []Row, r Row) []Row {
	return slices.DeleteFunc(slices.Clone(rows), func(o Row) bool {
		return o.System != r.System || o.Replicas != r.Replicas || o.Frontend != r.Frontend || o.workload() != r.workload()
	})
}

// medians returns the round with the median rate, for each case and system.
func medians(rows []Row) (out []Row) {
	for _, r := range rows {
		if len(roundsOf(out, r)) == 0 {
			rounds := roundsOf(rows, r)
			slices.SortFunc(rounds, func(a, b Row) int { return cmp.Compare(a.IOPS, b.IOPS) })
			out = append(out, rounds[len(rounds)/2])
		}
	}
	return out
}

// comparison has the rounds of a volume and those of a reference, which ran in turns.
type comparison struct{ of, to []Row }

// comparisons pairs each volume with the references of the same run.
func comparisons(rows []Row) (out []comparison) {
	all := medians(rows)
	for _, r := range all {
		for _, to := range all {
			reference := to.System == localDisk || to.System == longhornName && to.Replicas == r.Replicas
			if reference && r.Replicas > 0 && r.System != to.System && r.workload() == to.workload() {
				out = append(out, comparison{roundsOf(rows, r), roundsOf(rows, to)})
			}
		}
	}
	return out
}

// ratio compares a figure round by round, because a shared machine changes its speed. The result
// is ascending. It is empty if the reference does not have the figure.
func (c comparison) ratio(figure func(Row) float64) (out []float64) {
	for i := range min(len(c.of), len(c.to)) {
		if to := figure(c.to[i]); to > 0 {
			out = append(out, figure(c.of[i])/to)
		}
	}
	slices.Sort(out)
	return out
}

func rate(r Row) float64 { return r.IOPS }

func median(sorted []float64) float64 { return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2 }

// describe is the median of ratios, and their range.
func describe(sorted []float64) string {
	if len(sorted) == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f (%.2f-%.2f)", median(sorted), sorted[0], sorted[len(sorted)-1])
}

func (c comparison) name() string { return c.of[0].label() + " : " + c.to[0].System }

// ratios prints the comparisons.
func ratios(w io.Writer, rows []Row) {
	const line = "%-18s %-40s %-18s %-18s %s\n"
	for i, c := range comparisons(rows) {
		if i == 0 {
			fmt.Fprintf(w, "\n"+line, "case", "ratio: median (range) of the rounds", "rate", "p99", "memory")
		}
		fmt.Fprintf(w, line, c.of[0].workload(), c.name(), describe(c.ratio(rate)),
			describe(c.ratio(func(r Row) float64 { return r.P99 })), describe(c.ratio(func(r Row) float64 { return r.RSS })))
	}
}
