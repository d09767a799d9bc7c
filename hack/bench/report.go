package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

func header() {
	fmt.Printf("%-12s %-8s %3s  %-18s %9s %8s %9s %9s %9s %9s %8s %8s %8s %7s\n",
		"system", "by", "rep", "case", "IOPS", "MB/s", "p50 µs", "p99 µs", "p99.9 µs", "CPU µs/op", "target", "sleeps", "faults", "RSS MB")
}

func (r Row) workload() string { return work{r.Op, r.BS, r.QD}.String() }

func (r Row) print() {
	fmt.Printf("%-12s %-8.8s %3d  %-18s %9.0f %8.1f %9.0f %9.0f %9.0f %9.1f %8.1f %8.1f %8.1f %7.0f\n",
		r.System, r.Frontend, r.Replicas, r.workload(), r.IOPS, r.IOPS*float64(r.BS)/1e6, r.P50, r.P99, r.P999, r.CPU, r.Target, r.Switches, r.Faults, r.RSS)
}

// suffix is what tells a row of a volume by iSCSI from that by NVMe/TCP.
func (r Row) suffix(iscsi string) string {
	if r.Frontend == overISCSI && r.Replicas > 0 {
		return iscsi
	}
	return ""
}

// benchstat writes rows in the format of Go's benchmarks, a file per system.
func benchstat(dir string, rows []Row) error {
	files := map[string]*bytes.Buffer{}
	for _, r := range rows {
		b := files[r.System]
		if b == nil {
			b = &bytes.Buffer{}
			files[r.System] = b
		}
		fmt.Fprintf(b, "Benchmark%s/replicas=%d%s 1 %.1f cpu-us/op %.1f IOPS %.1f p50-us %.1f p99-us %.1f sleeps/op %.1f faults/op %.1f RSS-MB\n",
			strings.ReplaceAll(r.workload(), "-", "/"), r.Replicas, r.suffix("/iscsi"), r.CPU, r.IOPS, r.P50, r.P99, r.Switches, r.Faults, r.RSS)
	}
	for name, b := range files {
		file := filepath.Join(dir, "bench-"+strings.ReplaceAll(name, " ", "-")+".txt")
		if err := os.WriteFile(file, b.Bytes(), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func (r Row) label() string {
	return fmt.Sprintf("%d replicas, %s%s", r.Replicas, r.System, r.suffix(", iscsi"))
}
