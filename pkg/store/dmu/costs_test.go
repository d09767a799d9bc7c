//go:build caskzfs

package dmu_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// cpuOf is the CPU time of this process and another one, which may be 0.
func cpuOf(pid int) time.Duration {
	var other unix.Timespec
	if pid != 0 {
		_ = unix.ClockGettime(int32(^pid<<3|2), &other) // as clock_getcpuclockid(3)
	}
	return gotune.CPU() + time.Duration(other.Nano())
}

// cost repeats op on some goroutines for three seconds.
func cost(t *testing.T, pid, callers int, op func(p []byte, off uint64) error) string {
	all := make([][]time.Duration, callers)
	cpu, end := cpuOf(pid), time.Now().Add(3*time.Second)
	var g errgroup.Group
	for i := range all {
		g.Go(func() (err error) {
			for p, now := random(8192), time.Now(); err == nil && now.Before(end); now = time.Now() {
				err = op(p, uint64(rand.Intn(2*benchSpan/len(p))*len(p)))
				all[i] = append(all[i], time.Since(now))
			}
			return err
		})
	}
	check(t, g.Wait())
	cpu = cpuOf(pid) - cpu
	times := slices.Sorted(slices.Values(slices.Concat(all...)))
	return fmt.Sprintf("%d; %d", cpu.Microseconds()/int64(len(times)), times[len(times)/2].Microseconds())
}

// TestCosts prints a table of docs/performance.md: µs of CPU and median latency, with the back end.
func TestCosts(t *testing.T) {
	if os.Getenv("DMU_TEST_COSTS") == "" {
		t.Skip("measurement: run make measure-disks")
	}
	for _, kind := range append([]string{"io_uring", "aio", "threads"}, backEnds...) {
		t.Run(kind, func(t *testing.T) {
			if runSerialInChild(t) {
				return
			}
			dmu.SetTrimInterval(time.Second)
			b := &backEnd{o: extent(t, 3*benchSpan), pid: daemon}
			if b.o.IO.UnmarshalText([]byte(kind)) != nil {
				b = newBackEnd(t, kind, 2*benchSpan)
			}
			b.o.Memory = dmu.MinMemory
			s := create(t, b.o)
			write := func(p []byte, off uint64) error {
				return errors.Join(s.Apply([]store.Op{writeOp(s.Info().Mark+1, off, p)}), s.Flush())
			}
			for off := uint64(0); off < 2*benchSpan; off += mib {
				check(t, write(random(mib), off))
			}
			check(t, s.Uncache())
			pid := b.pid()
			idle := cpuOf(pid)
			time.Sleep(5 * time.Second)
			t.Logf("| %s | idle %.1f%% | read %s | 16 reads %s | commit %s |", kind, (cpuOf(pid)-idle).Seconds()*20,
				cost(t, pid, 1, s.ReadAt), cost(t, pid, 16, s.ReadAt), cost(t, pid, 1, write))
			check(t, s.Close())
		})
	}
}

// TestDeduplicationCosts prints what deduplication costs. Each MiB is noise, and is written twice.
func TestDeduplicationCosts(t *testing.T) {
	if os.Getenv("DMU_TEST_COSTS") == "" {
		t.Skip("measurement: run make measure-deduplication")
	}
	for _, gib := range []uint64{1, 10} {
		for _, dedup := range []bool{false, true} {
			t.Run(fmt.Sprint(gib, "-", dedup), func(t *testing.T) {
				if runSerialInChild(t) {
					return
				}
				dmu.SetTrimInterval(time.Second)
				o := extent(t, gib<<30)
				o.BlockSize, o.Deduplicate = 128<<10, dedup
				s, noise, cpu := create(t, o), random(mib), gotune.CPU()
				for off := uint64(0); off < o.Size; off += mib {
					data := slices.Clone(noise)
					for record := range slices.Chunk(data, int(o.BlockSize)) {
						binary.LittleEndian.PutUint64(record, off%(o.Size/2))
					}
					mustApply(t, s, writeOp(s.Info().Mark+1, off, data))
				}
				check(t, s.Uncache())
				space, err := s.Space()
				must(t, err, s.Close())
				t.Logf("| %d GiB | deduplication %v | %d MiB | %.1f s of CPU time | %s |", gib, dedup, space.Used>>20, (gotune.CPU() - cpu).Seconds(), peak(t, o.Memory))
			})
		}
	}
}
