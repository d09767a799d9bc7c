package backup

import (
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
	defer func() { _ = table.Flush() }()
	fmt.Fprintln(table, "volume\tstep\ttool\tdata MB\tup MB\tdown MB\tmoved:data\tseconds\tCPU seconds\tMB/s\tpeak MiB")
	records := *mib << 20 / recordSize
	for _, w := range []workload{
		{kind: "random", records: records, fill: fillRandom, changes: []int{records / 50}},
		{kind: "random", records: 10 * records, fill: fillRandom, changes: []int{records / 50, 10 * records / 50}},
		{kind: "rows", records: records, fill: fillRows, changes: []int{records / 50}},
		{kind: "spread over 1 TiB", records: records, fill: fillRandom, changes: []int{records / 50}, thin: true},
	} {
		t.Run(w.String(), func(t *testing.T) { w.measure(t, table) })
	}
}

// workload is the data of a volume, and the number of records that change before each later backup.
type workload struct {
	kind    string
	records int
	fill    func(record []byte, random *rand.Rand)
	changes []int
	thin    bool // the records are in thinRuns runs across thinSize. restic is left out: it would read all the holes
}

const thinSize, thinRuns = 1 << 40, 4096

func (w workload) String() string { return fmt.Sprintf("%d MiB, %s", w.records*recordSize>>20, w.kind) }

func (w workload) offsetOf(record int) int64 {
	if !w.thin {
		return int64(record) * recordSize
	}
	perRun := (w.records + thinRuns - 1) / thinRuns
	return int64(record/perRun)*(thinSize/thinRuns) + int64(record%perRun)*recordSize
}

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
	server, random := s3test.Start(t, s3test.Versity), rand.New(rand.NewPCG(1, 2))
	volume, err := os.Create(filepath.Join(t.TempDir(), "image"))
	must(t, err)
	defer volume.Close()
	tools := []tool{newCask(t, server)}
	if w.thin {
		must(t, volume.Truncate(thinSize))
	} else {
		tools = append(tools, newRestic(t, server))
	}
	// Each tool reads the volume, or makes an image that must equal it. Cask's copy stays, and catches up later.
	copyOfCask := filepath.Join(t.TempDir(), "image")
	run := func(name string, records int, s step) {
		for i, tool := range tools {
			switch {
			case s.Action == backUp:
				s.Image = volume.Name()
			case i == 0:
				s.Image = copyOfCask
			default:
				s.Image = filepath.Join(t.TempDir(), "image")
			}
			cmd := tool.command(s)
			if cmd == nil {
				continue
			}
			u, data := tool.measure(t, cmd), float64(records*recordSize)
			fmt.Fprintf(table, "%v\t%s\t%s\t%.2f\t%.2f\t%.2f\t%.2f\t%.2f\t%.2f\t%.0f\t%d\n", w, name, tool.name,
				data/1e6, float64(u.up)/1e6, float64(u.down)/1e6, float64(u.up+u.down)/data, u.wall.Seconds(), u.cpu.Seconds(), data/1e6/u.wall.Seconds(), u.peak>>20)
			if (s.Action == restore || s.Action == catchUp) && summarize(t, s.Image) != summarize(t, volume.Name()) {
				t.Errorf("%s: %s has made another image", name, tool.name)
			}
			if s.Action == restore && i > 0 {
				must(t, os.Remove(s.Image))
			}
		}
	}

	w.change(t, volume, w.records, random)
	run("first backup", w.records, step{Action: backUp, Point: "p0"})
	run("restore", w.records, step{Action: restore, Point: "p0"})
	for i, count := range w.changes {
		share, base, point := fmt.Sprintf("%.2g%%", 100*float64(count)/float64(w.records)), fmt.Sprint("p", i), fmt.Sprint("p", i+1)
		run(share+" changed", count, step{Action: backUp, Point: point, Changed: w.change(t, volume, count, random)})
		run("fetch those "+share, count, step{Action: catchUp, Point: point, Base: base})
	}
	run("first read", 1, step{Action: readBlock, Point: fmt.Sprint("p", len(w.changes))})
}

// change writes that many different records, at random.
func (w workload) change(t *testing.T, volume *os.File, count int, random *rand.Rand) (changed block.Set) {
	record := make([]byte, recordSize)
	for i := range w.records {
		if random.IntN(w.records-i) >= count {
			continue
		}
		count--
		w.fill(record, random)
		must(t, errorOf(volume.WriteAt(record, w.offsetOf(i))))
		if e, last := (block.Extent{Off: uint64(w.offsetOf(i)), Len: recordSize}), len(changed)-1; last >= 0 && changed[last].End() == e.Off {
			changed[last].Len += e.Len
		} else {
			changed = append(changed, e)
		}
	}
	must(t, volume.Sync())
	return changed
}

// summarize hashes the size of an image, and its data with their places. It skips holes.
func summarize(t *testing.T, path string) string {
	file, err := os.Open(path)
	must(t, err)
	defer file.Close()
	info, err := file.Stat()
	must(t, err)
	hash := sha256.New()
	for from := uint64(0); ; {
		page, next, err := imageFile{file}.listAllocated(t.Context(), from)
		must(t, err)
		for _, e := range page {
			fmt.Fprint(hash, e)
			must(t, errorOf(io.Copy(hash, io.NewSectionReader(file, int64(e.Off), int64(e.Len)))))
		}
		if from = next; next == 0 {
			return fmt.Sprint(info.Size(), hash.Sum(nil))
		}
	}
}
