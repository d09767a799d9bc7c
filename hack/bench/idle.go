package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/pkg/block"
)

// The size of each load of a burst. It fills a replica's tail and the journal's tables.
const (
	burstBytes    = 32 << 20
	burstRequests = 2048
)

// idleGroup is the volumes of one -bin. They share the pages of its programs.
type idleGroup []*caskVolume

// measureIdle prints what an attached volume costs without requests: when it is new, and after I/O.
// -only new leaves out the second part.
func (o options) measureIdle(ctx context.Context) (err error) {
	groups := make([]idleGroup, len(o.bins))
	defer func() {
		for _, g := range groups {
			for _, v := range g {
				err = errors.Join(err, v.close())
			}
		}
	}()
	for i, b := range o.bins {
		name, bin, _ := strings.Cut(b, "=")
		for n := range o.idleVolumes {
			v, err := newVolume(ctx, volumeOptions{name: fmt.Sprint(name, n), bin: bin, replicas: o.replicas[0], frontend: o.fronts[0], o: o})
			if v != nil {
				v.system = name
				groups[i] = append(groups[i], v)
			}
			if err != nil {
				return err
			}
		}
	}
	fmt.Println("| System | Volume | CPU, % of a core | Wake-ups/s | PSS, MB | Anonymous MB: target | each replica | First read, µs |")
	fmt.Println("|---|---|---|---|---|---|---|---|")
	if err := o.printIdle(ctx, groups, "new"); err != nil {
		return err
	}
	if !o.only.MatchString("burst") {
		return nil
	}
	for _, g := range groups {
		if err := g.burst(ctx); err != nil {
			return err
		}
	}
	return o.printIdle(ctx, groups, "after I/O")
}

// burst writes to each volume in sequence, and then writes and reads at random.
func (g idleGroup) burst(ctx context.Context) error {
	for _, v := range g {
		for _, w := range []work{cases[0], {"write", 4 << 10, 32}, {"read", 4 << 10, 32}} {
			l := newLoad(v.dev, w, v.o.span)
			l.limit = min(burstBytes/w.bs, burstRequests)
			if err := l.run(ctx, 0); err != nil {
				return fmt.Errorf("%s on %s: %w", w, v.name(), err)
			}
		}
	}
	return nil
}

// printIdle waits for -idle, measures all groups in the same period, and prints the mean of each.
func (o options) printIdle(ctx context.Context, groups []idleGroup, state string) error {
	pause(ctx, o.idle)
	var before, after []schedule
	for _, g := range groups {
		before = append(before, scheduled(g.processes(0, o.replicas[0]+1)))
	}
	began := time.Now()
	pause(ctx, o.time)
	for _, g := range groups {
		after = append(after, scheduled(g.processes(0, o.replicas[0]+1)))
	}
	n := float64(o.idleVolumes)
	seconds := time.Since(began).Seconds() * n
	for i, g := range groups {
		targets, replicas := g.processes(0, 1), g.processes(1, o.replicas[0]+1)
		fmt.Printf("| %s | %s | %.2f | %.0f | %.1f | %.1f | %.1f |", g[0].name(), state,
			100*(after[i].cpu-before[i].cpu).Seconds()/seconds, float64(after[i].runsSince(before[i]))/seconds,
			(memory(targets, "Pss")+memory(replicas, "Pss"))/n, memory(targets, "Anonymous")/n, memory(replicas, "Anonymous")/float64(len(replicas)))
		median, err := g.firstRead(ctx)
		if err != nil {
			return err
		}
		fmt.Printf(" %.0f |\n", median)
	}
	return ctx.Err()
}

// processes lists a part of the servers of each volume. The target is the first.
func (g idleGroup) processes(from, to int) (pids []int) {
	for _, v := range g {
		pids = append(pids, v.servers[from:to]...)
	}
	return pids
}

// firstRead reads once from each volume, and returns the median latency in µs.
func (g idleGroup) firstRead(ctx context.Context) (float64, error) {
	var latencies []time.Duration
	for _, v := range g {
		done, began := make(chan error, 1), time.Now()
		v.dev.Submit(&block.Request{Op: block.OpRead, Extent: block.Extent{Len: 4 << 10}, Bufs: [][]byte{make([]byte, 4<<10)},
			Done: func(_ *block.Request, err error) { done <- err }})
		select {
		case <-ctx.Done():
			return 0, ctx.Err()
		case err := <-done:
			if err != nil {
				return 0, fmt.Errorf("read from %s: %w", v.name(), err)
			}
		}
		latencies = append(latencies, time.Since(began))
	}
	median, _, _ := percentiles(latencies)
	return median, nil
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// schedule is what the scheduler has given to processes. Its time is exact, unlike that of usage,
// which counts in steps of 10 ms.
type schedule struct {
	cpu  time.Duration
	runs map[string]int64 // times that each thread got a CPU
}

func scheduled(pids []int) schedule {
	s := schedule{runs: map[string]int64{}}
	for _, pid := range pids {
		var t unix.Timespec                                 // of the clock of clock_getcpuclockid(3), which includes threads that have ended
		if unix.ClockGettime(int32(^pid<<3|2), &t) == nil { //nolint:gosec // a PID has 22 bits
			s.cpu += time.Duration(t.Nano())
		}
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
		for _, thread := range threads {
			b, _ := os.ReadFile(thread)
			if f := strings.Fields(string(b)); len(f) == 3 {
				s.runs[thread] = number(f[2])
			}
		}
	}
	return s
}

func (s schedule) runsSince(before schedule) (n int64) {
	for thread, runs := range s.runs {
		n += runs - before.runs[thread]
	}
	return n
}

// memory adds up a field of smaps_rollup, in MB.
func memory(pids []int, field string) float64 {
	var kib int64
	for _, pid := range pids {
		b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
		_, rest, _ := strings.Cut(string(b), "\n"+field+":")
		n, _, _ := strings.Cut(rest, "kB")
		kib += number(n)
	}
	return float64(kib<<10) / 1e6
}
