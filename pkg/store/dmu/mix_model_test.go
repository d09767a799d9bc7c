//go:build caskzfs

package dmu_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// The volume is large and sparse. Operations go to windows, which lie across the borders of
// indirect blocks of all levels. Each sector of a window has a stamp, from which its content follows.
const (
	mixWindow  = 2 << 20
	mixSectors = mixWindow / 512
)

type mixSnapshot struct {
	seq     history.Seq
	size    uint64
	stamps  []uint32
	changed []uint32
}

// mixModel is the shadow copy. The next operation follows from the seed and the operations before.
type mixModel struct {
	seed, record uint64
	seq          history.Seq
	sizes        []uint64 // the present one, and those to come
	windows      []uint64 // ascending
	stamps       []uint32 // 0: zeroes
	changed      []uint32 // the last operation that changed the content
	snapshots    []mixSnapshot
	cursor       int // the sector after the last change
}

func newMixModel(seed, record uint64) *mixModel {
	l2, l3 := max(record*64*64, 8*mixWindow), max(record*64*64*64, 64*mixWindow)
	m := &mixModel{seed: seed, record: record, sizes: []uint64{3 * l2, 3*l2 + mixWindow, l3 + 2*mixWindow, 3 * l3, 4 * l3}}
	m.windows = []uint64{0, mixWindow, 2 * mixWindow, l2 - mixWindow/2, 2*l2 - mixWindow/2, 3*l2 - mixWindow, 3 * l2,
		l3 - mixWindow/2, 3*l3 - mixWindow, 3 * l3, 4*l3 - mixWindow}
	m.stamps, m.changed = make([]uint32, len(m.windows)*mixSectors), make([]uint32, len(m.windows)*mixSectors)
	return m
}

func (m *mixModel) offset(sector int) uint64 {
	return m.windows[sector/mixSectors] + uint64(sector%mixSectors)*512
}

func (m *mixModel) countWindows(size uint64) (windows int) {
	for windows < len(m.windows) && m.windows[windows] < size {
		windows++
	}
	return windows
}

func (m *mixModel) countSectors() int { return m.countWindows(m.sizes[0]) * mixSectors }

// mixFill gives a sector noise, text, or so little that a record fits into its pointer.
func mixFill(p []byte, stamp uint32, sector int) {
	clear(p)
	x, n := uint64(stamp)<<32|uint64(sector), 0
	switch {
	case stamp == 0:
	case stamp%4 == 0:
		for i := range p {
			p[i] = byte(stamp>>2) | 1
		}
	case stamp%4 == 1:
		n = 96
	default:
		n = 512
	}
	for i := 0; i < n; i += 8 {
		x = (x ^ x>>29 + 0x9e3779b97f4a7c15) * 0xbf58476d1ce4e5b9
		binary.LittleEndian.PutUint64(p[i:], x|1)
	}
}

func (m *mixModel) set(from, to int, stamp uint32) {
	for i := from; i < to; i++ {
		if m.stamps[i] != stamp {
			m.stamps[i], m.changed[i] = stamp, uint32(m.seq)
		}
	}
}

// Operations come in phases of 400, which differ in how often they unmap, zero or append.
const (
	mixPhaseOps    = 400
	mixPhaseZeroes = 4
	mixPhaseLog    = 5
)

// mixUnmapEvery has, for each phase, how many operations there are for one unmap.
var mixUnmapEvery = []int{6, 150, 2000, 2000, 2000, 2000}

// advance performs the next operation, and returns it without data.
func (m *mixModel) advance() store.Op {
	m.seq++
	rng := rand.New(rand.NewPCG(m.seed, uint64(m.seq)))
	op := store.Op{Seq: m.seq}
	switch k := rng.IntN(2400); {
	case k < 4 && len(m.snapshots) < 4:
		op.Kind, op.Name = store.Snapshot, fmt.Sprint("s", m.seq)
		m.snapshots = append(m.snapshots, mixSnapshot{m.seq, m.sizes[0], slices.Clone(m.stamps), slices.Clone(m.changed)})
	case k < 7 && len(m.snapshots) > 0:
		i := rng.IntN(len(m.snapshots))
		op.Kind, op.Base = store.DropSnapshot, m.snapshots[i].seq
		m.snapshots = slices.Delete(m.snapshots, i, i+1)
	case k < 10 && k >= 7 && len(m.sizes) > 1:
		op.Kind, op.Extent = store.Resize, block.Extent{Off: m.sizes[0], Len: m.sizes[1] - m.sizes[0]}
		m.sizes = m.sizes[1:]
	default:
		op.Kind, op.Extent = m.changeContent(rng)
	}
	return op
}

// chooseSectors returns a range within one window.
func (m *mixModel) chooseSectors(rng *rand.Rand, phase int) (from, to int) {
	sectors, perRecord := m.countSectors(), int(m.record/512)
	from = rng.IntN(sectors)
	if phase == mixPhaseLog && rng.IntN(8) > 0 {
		from = m.cursor % sectors
	}
	n := []int{1, 1 + rng.IntN(16), 8, perRecord, 1 + rng.IntN(3*perRecord), 1 + rng.IntN(256)}[rng.IntN(6)]
	if rng.IntN(40) == 0 {
		n = 1 + rng.IntN(2048)
	}
	if rng.IntN(3) == 0 {
		from, n = from/perRecord*perRecord, (n+perRecord-1)/perRecord*perRecord
	}
	m.cursor = min(from+n, (from/mixSectors+1)*mixSectors)
	return from, m.cursor
}

// changeContent writes or unmaps.
func (m *mixModel) changeContent(rng *rand.Rand) (store.Kind, block.Extent) {
	phase := rand.New(rand.NewPCG(m.seed+1, uint64(m.seq)/mixPhaseOps)).IntN(len(mixUnmapEvery))
	from, to := m.chooseSectors(rng, phase)
	kind, stamp := store.Write, uint32(0)
	zeroEvery := 12
	if phase == mixPhaseZeroes {
		zeroEvery = 2
	}
	switch {
	case rng.IntN(mixUnmapEvery[phase]) == 0:
		kind = store.Unmap
		if sectors := m.countSectors(); rng.IntN(10) == 0 { // across windows, often to the end
			to = min(sectors, from+1+rng.IntN(sectors))
		}
	case rng.IntN(zeroEvery) > 0:
		stamp = uint32(m.seq)<<2 | rng.Uint32N(4)
	case rng.IntN(10) == 0: // zeroes for all below an indirect block
		below := 64 * int(m.record/512)
		from = max(from/below*below, from/mixSectors*mixSectors)
		to = min(from+2048, (from/mixSectors+1)*mixSectors)
	}
	m.set(from, to, stamp)
	return kind, block.Extent{Off: m.offset(from), Len: m.offset(to-1) + 512 - m.offset(from)}
}

// addData gives its data to the write that advance has just returned.
func (m *mixModel) addData(op *store.Op) {
	window, exact := slices.BinarySearch(m.windows, op.Extent.Off)
	if !exact {
		window--
	}
	first := window*mixSectors + int(op.Extent.Off-m.windows[window])/512
	op.Data = make([]byte, op.Extent.Len)
	for i := range len(op.Data) / 512 {
		mixFill(op.Data[i*512:][:512], m.stamps[first+i], first+i)
	}
}

func (m *mixModel) advanceTo(mark history.Seq) {
	for m.seq < mark {
		m.advance()
	}
}

// compare reads n sectors of one window.
func (m *mixModel) compare(read func([]byte, uint64) error, stamps []uint32, from, n int) error {
	got, want := make([]byte, n*512), make([]byte, 512)
	if err := read(got, m.offset(from)); err != nil {
		return err
	}
	for i := range n {
		if mixFill(want, stamps[from+i], from+i); !bytes.Equal(got[i*512:][:512], want) {
			return fmt.Errorf("at mark %d byte %d is not that of operation %d: %x", m.seq, m.offset(from+i), stamps[from+i]>>2, got[i*512:][:16])
		}
	}
	return nil
}

func (m *mixModel) compareAll(read func([]byte, uint64) error, stamps []uint32, size uint64) error {
	for w := range m.countWindows(size) {
		if err := m.compare(read, stamps, w*mixSectors, mixSectors); err != nil {
			return err
		}
	}
	return nil
}

// checkList checks that a list has every sector that an operation after since has changed.
func (m *mixModel) checkList(list []block.Extent, changed []uint32, since history.Seq) error {
	for i, seq := range changed {
		off := m.offset(i)
		for len(list) > 0 && list[0].End() <= off {
			list = list[1:]
		}
		if history.Seq(seq) > since && (len(list) == 0 || list[0].Off > off) {
			return fmt.Errorf("at mark %d the changes since %d lack byte %d, which operation %d has changed", m.seq, since, off, seq)
		}
	}
	return nil
}

// check compares all of a store at the model's mark.
func (m *mixModel) check(s *dmu.Store, rng *rand.Rand) error {
	if size := s.Info().Size; size != m.sizes[0] || len(s.Snapshots()) != len(m.snapshots) {
		return fmt.Errorf("at mark %d: size %d, snapshots %v; want %d and %d", m.seq, size, s.Snapshots(), m.sizes[0], len(m.snapshots))
	}
	if err := m.compareAll(s.ReadAt, m.stamps, m.sizes[0]); err != nil {
		return err
	}
	before := func(seq history.Seq) history.Seq {
		return seq - history.Seq(rng.Uint64N(min(uint64(seq), 2<<rng.IntN(12))+1))
	}
	sinces := []history.Seq{before(m.seq), before(m.seq)}
	for i, x := range m.snapshots {
		if err := m.compareAll(func(p []byte, off uint64) error { return s.ReadSnapshot(x.seq, p, off) }, x.stamps, x.size); err != nil {
			return fmt.Errorf("snapshot %d: %w", x.seq, err)
		}
		for _, since := range []history.Seq{0, before(x.seq), before(x.seq), m.snapshots[max(i-1, 0)].seq} {
			list, err := s.ChangedIn(store.Span{Since: since, Snapshot: x.seq})
			if err == nil {
				err = m.checkList(list, x.changed, since)
			}
			if err != nil {
				return fmt.Errorf("snapshot %d: %w", x.seq, err)
			}
		}
		sinces = append(sinces[:2], x.seq)
	}
	for _, since := range sinces {
		list, err := s.Changed(since)
		if err == nil {
			err = m.checkList(list, m.changed, since)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
