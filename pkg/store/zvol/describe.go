package zvol

import (
	"fmt"
	"hash/crc32"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

// Places of the two descriptions on the log, in bytes. Frozen: see doc.go.
const (
	descriptionAt     = 5 << 20
	descriptionLen    = 1 << 20
	descriptionHeader = 16
	descriptionUnit   = 8 << 10 // whole blocks of log replace those that are corrupt
)

// SetDescription implements store.Describer.
func (s *Store) SetDescription(b []byte) error {
	if len(b) > store.MaxDescription {
		return fmt.Errorf("volume %s: description of %d bytes, at most %d: %w", s.name, len(b), store.MaxDescription, block.ErrRange)
	}
	if err := s.enterChange("set the description"); err != nil {
		return err
	}
	defer s.leave()
	_, generation := readDescription(s.m.log)
	generation++
	p := make([]byte, roundUp(uint64(descriptionHeader+len(b)), descriptionUnit))
	le.PutUint32(p[4:], uint32(len(b)))
	le.PutUint64(p[8:], generation)
	copy(p[descriptionHeader:], b)
	le.PutUint32(p, crc32.Checksum(p[4:descriptionHeader+len(b)], castagnoli))
	if err := s.m.log.WriteAt(p, descriptionAt+generation%2*descriptionLen); err != nil {
		return fmt.Errorf("volume %s: write the description: %w", s.name, err)
	}
	return s.fail(s.j.flush()) // the next one overwrites the other place
}

// readDescription returns the newest one that is whole, or nil.
func readDescription(log device) (newest []byte, generation uint64) {
	for _, at := range []uint64{descriptionAt, descriptionAt + descriptionLen} {
		p := make([]byte, descriptionHeader)
		if log.ReadAt(p, at) != nil || le.Uint32(p[4:]) > store.MaxDescription || le.Uint64(p[8:]) <= generation {
			continue
		}
		p = make([]byte, descriptionHeader+le.Uint32(p[4:]))
		if log.ReadAt(p, at) == nil && crc32.Checksum(p[4:], castagnoli) == le.Uint32(p) {
			newest, generation = p[descriptionHeader:], le.Uint64(p[8:])
		}
	}
	return newest, generation
}

// readView reads the log without performing it. After a crash, the content may lack its last records.
func readView(m machine) (store.View, error) {
	j, st, err := openJournal(m.log)
	if err != nil {
		return store.View{}, err
	}
	if err := j.scan(func(r *record) error { return st.apply(r, j.readSlot) }); err != nil {
		return store.View{}, err
	}
	actual, err := m.node.Snapshots()
	if err != nil {
		return store.View{}, err
	}
	st.have(actual)
	description, _ := readDescription(m.log)
	return store.View{
		Info: store.Info{Size: st.size, BlockSize: j.super.blockSize, Mark: st.mark},
		Meta: st.meta, Description: description, Snapshots: st.infos(), KeyID: m.keyID, ReadAt: m.vol.ReadAt,
	}, nil
}

var _ store.Describer = (*Store)(nil)
