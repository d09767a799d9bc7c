package origin

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/cask-storage/cask/pkg/block"
)

// WriteHead makes the head stable, unless it is there. The first change does that too. From then
// on the device below can be recognised as a copy, and it names its source.
func (d *Device) WriteHead(ctx context.Context) error {
	select {
	case <-d.loaded:
	case <-ctx.Done():
		return ctx.Err()
	}
	if d.err != nil {
		return d.err
	}
	return d.writeState(unfinished)
}

// Info is what the head of a copy says.
type Info struct {
	Size   uint64 // of the source
	Copied bool
	Name   string // of the source, for people
}

// ReadInfo reads the first 512 bytes of the device below. It reports false if they are no head.
func ReadInfo(b []byte) (Info, bool) {
	if len(b) < nameAt+nameBytes || string(b[:len(magic)]) != magic {
		return Info{}, false
	}
	size := binary.LittleEndian.Uint64(b[16:])
	state, err := parseHeader(b, size)
	return Info{Size: size, Copied: state != unfinished, Name: strings.TrimRight(string(b[nameAt:nameAt+nameBytes]), "\x00\n")}, err == nil
}

// writeState writes the head with this state. A head never goes back to an earlier state.
func (d *Device) writeState(state byte) error {
	d.headMu.Lock()
	defer d.headMu.Unlock()
	if d.hasHead && state <= d.state {
		return nil
	}
	page := header(d.cfg.Size, state)
	copy(page[nameAt:nameAt+nameBytes], d.cfg.Name)
	if err := d.do(&block.Request{Op: block.OpWrite, Extent: block.Extent{Len: headBytes}, Bufs: [][]byte{page}, FUA: true}); err != nil {
		return fmt.Errorf("write the head of the copy: %w", err)
	}
	d.hasHead, d.state = true, state
	return nil
}
