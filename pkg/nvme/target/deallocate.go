package target

import (
	"sync/atomic"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/nvme"
)

// prepareDeallocate is for Dataset Management.
func (cmd *command) prepareDeallocate() {
	cmd.dir, cmd.length = fromHost, (cmd.sqe.DW(10)&0xff+1)*nvme.RangeSize
	// Linux always sends a full list.
	if n := cmd.sqe.SGL().Len; n > cmd.length && n <= nvme.MaxRanges*nvme.RangeSize {
		cmd.length = n
	}
}

// runDeallocate unmaps the ranges if the deallocate attribute is set. The other
// attributes are hints.
func (cmd *command) runDeallocate() {
	if cmd.sqe.DW(11)&nvme.CDW11AD == 0 {
		cmd.end(nvme.Success)
		return
	}
	cmd.enterShared((*command).deallocate)
}

// deallocate unmaps the ranges, past the gate.
func (cmd *command) deallocate() {
	if !cmd.stillPermitted() {
		return
	}
	n := int(cmd.sqe.DW(10)&0xff + 1)
	list := make([]block.Extent, 0, n)
	for b := cmd.data()[:n*nvme.RangeSize]; len(b) > 0; b = b[nvme.RangeSize:] {
		r, err := nvme.DecodeRange(b)
		if err != nil {
			break // the length was checked: a multiple of RangeSize
		}
		if r.Blocks == 0 {
			continue
		}
		e, s := cmd.ns.bytes(block.LBA(r.SLBA), r.Blocks)
		if !s.OK() {
			cmd.end(s)
			return
		}
		list = append(list, e)
	}
	if len(list) == 0 {
		cmd.end(nvme.Success)
		return
	}
	cmd.unmap(list)
}

// ranges are the requests of one Dataset Management command.
type ranges struct {
	cmd  *command
	reqs []block.Request
	left atomic.Int32
	err  atomic.Pointer[error] // the first one
}

// unmap submits every extent of the list. The command ends when all have completed.
func (cmd *command) unmap(list []block.Extent) {
	cmd.next = nil
	rs := &ranges{cmd: cmd, reqs: make([]block.Request, len(list))}
	rs.left.Store(int32(len(list)))
	for i, e := range list {
		rs.reqs[i] = block.Request{Op: block.OpUnmap, Extent: e, Done: rs.done, Command: cmd}
		cmd.ns.Device.Submit(&rs.reqs[i])
	}
}

func (rs *ranges) done(_ *block.Request, err error) {
	if err != nil {
		rs.err.CompareAndSwap(nil, &err)
	}
	if rs.left.Add(-1) > 0 {
		return
	}
	var first error
	if p := rs.err.Load(); p != nil {
		first = *p
	}
	r := block.Request{Op: block.OpUnmap}
	rs.cmd.done(&r, first)
}
