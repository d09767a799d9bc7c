package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
)

// medians returns the round with the median rate, for each case and system.
func medians(rows []Row) (out []Row) {
	for _, r := range rows {
		same := func(o Row) bool {
			return o.System == r.System && o.Replicas == r.Replicas && o.Frontend == r.Frontend && o.workload() == r.workload()
		}
		if !slices.ContainsFunc(out, same) {
			rounds := slices.DeleteFunc(slices.Clone(rows), func(o Row) bool { return !same(o) })
			slices.SortFunc(rounds, func(a, b Row) int { return cmp.Compare(a.IOPS, b.IOPS) })
			out = append(out, rounds[len(rounds)/2])
		}
	}
	return out
}

// ratios compares each volume with the references of the same run.
func ratios(w io.Writer, rows []Row) {
	rows = medians(rows)
	for _, r := range rows {
		for _, to := range rows {
			reference := to.System == localDisk || to.System == longhornName && to.Replicas == r.Replicas
			if reference && r.Replicas > 0 && r.System != to.System && r.workload() == to.workload() {
				fmt.Fprintf(w, "%-18s %s, %d replicas, %s: %.2f times the rate of %s (%.0f : %.0f)\n",
					r.workload(), r.System, r.Replicas, r.Frontend, r.IOPS/to.IOPS, to.System, r.IOPS, to.IOPS)
			}
		}
	}
}
