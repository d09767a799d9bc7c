package backup

import (
	"bufio"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"text/tabwriter"

	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/pkg/block"
)

var mib = flag.Int("mib", 0, "size of the smaller volume of TestCosts, in MiB; the disk needs 50 times that")

// TestCosts prints what Cask and restic need for the same images. Each runs on one core, against versitygw on loopback.
// Cask is told which records have changed, as a volume tells it. restic has to read the whole image.
func TestCosts(t *testing.T) {
	if *mib <= 0 {
		t.Skip("measurement: make bench-backup runs it")
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, "volume\tstep\ttool\tdata MB\tmoved MB\tmoved:data\tseconds\tCPU seconds\tMB/s\tpeak MiB")
	records := *mib << 20 / recordSize
	for _, w := range []workload{
		{"random", records, fillRandom, []int{records / 50}},
		{"random", 10 * records, fillRandom, []int{records / 50, 10 * records / 50}},
		{"rows", records, fillRows, []int{records / 50}},
	} {
		t.Run(w.String(), func(t *testing.T) { w.measure(t, table) })
	}
}

// workload is a full volume, and the number of records that change before each later backup.
type workload struct {
	kind    string
	records int
	fill    func(record []byte, random *rand.Rand)
	changes []int
}

func (w workload) String() string { return fmt.Sprintf("%d MiB, %s", w.records*recordSize>>20, w.kind) }

func fillRandom(record []byte, random *rand.Rand) { seedtest.Fill(record, random) }

// fillRows writes text that can be compressed.
func fillRows(record []byte, random *rand.Rand) {
	states := []string{"open", "paid", "shipped", "returned"}
	rows := make([]byte, 0, len(record)+100)
	for len(rows) < len(record) {
		rows = fmt.Appendf(rows, "%d|customer-%06d|%s|%d.%02d\n", random.Uint32(), random.IntN(1e5), states[random.IntN(4)], random.IntN(500), random.IntN(100))
	}
	copy(record, rows)
}

func (w workload) measure(t *testing.T, table io.Writer) {
	server, dir, random := s3test.Start(t, s3test.Versity), t.TempDir(), rand.New(rand.NewPCG(1, 2))
	volume, err := os.Create(filepath.Join(dir, "image"))
	must(t, err)
	defer volume.Close()
	tools := []tool{newCask(t, server, volume.Name()), newRestic(t, server, volume.Name())}
	report := func(step string, tool tool, records int, u usage) {
		data := float64(records * recordSize)
		moved := fmt.Sprintf("%.1f\t%.2f", float64(u.moved)/1e6, float64(u.moved)/data)
		if u.moved == 0 {
			moved = "\t"
		}
		fmt.Fprintf(table, "%v\t%s\t%s\t%.1f\t%s\t%.2f\t%.2f\t%.0f\t%d\n",
			w, step, tool.name, data/1e6, moved, u.wall.Seconds(), u.cpu.Seconds(), data/1e6/u.wall.Seconds(), u.peak>>20)
	}

	w.create(t, volume, random)
	point := ""
	for i, count := range append([]int{w.records}, w.changes...) {
		step, changed := "first backup", block.Set(nil)
		if i > 0 {
			step, changed = fmt.Sprintf("%.2g%% changed", 100*float64(count)/float64(w.records)), w.change(t, volume, count, random)
		}
		must(t, volume.Sync())
		point = fmt.Sprint("p", i)
		for _, tool := range tools {
			report(step, tool, count, tool.measure(t, tool.backUp(point, changed)))
		}
	}
	want := hashFile(t, volume.Name())
	for _, tool := range tools {
		target := filepath.Join(dir, "restored")
		must(t, os.Mkdir(target, 0o700))
		report("restore", tool, w.records, tool.measure(t, tool.restore(point, target)))
		if hashFile(t, filepath.Join(target, "image")) != want {
			t.Errorf("%s has restored another image", tool.name)
		}
		must(t, os.RemoveAll(target))
	}
}

func (w workload) create(t *testing.T, volume *os.File, random *rand.Rand) {
	out, record := bufio.NewWriterSize(volume, 1<<20), make([]byte, recordSize)
	for range w.records {
		w.fill(record, random)
		_, _ = out.Write(record) // Flush has the error
	}
	must(t, out.Flush())
}

// change writes that many different records, at random.
func (w workload) change(t *testing.T, volume *os.File, count int, random *rand.Rand) block.Set {
	var changed []block.Extent
	record := make([]byte, recordSize)
	for i := range w.records {
		if random.IntN(w.records-i) >= count-len(changed) {
			continue
		}
		w.fill(record, random)
		must(t, errorOf(volume.WriteAt(record, int64(i)*recordSize)))
		changed = append(changed, block.Extent{Off: uint64(i) * recordSize, Len: recordSize})
	}
	return block.SetOf(changed...)
}

func hashFile(t *testing.T, path string) string {
	file, err := os.Open(path)
	must(t, err)
	defer file.Close()
	hash := sha256.New()
	must(t, errorOf(io.Copy(hash, file)))
	return string(hash.Sum(nil))
}
