package replica

import (
	"encoding/json"
	"sync/atomic"

	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// reportRequest gathers a store.Report for a later Pong, which must not wait for the store.
type reportRequest struct {
	gathering atomic.Bool
	ready     atomic.Pointer[[]byte]
}

// answerReport takes the flags of a Ping, and returns the data of its Pong.
func (s *Server) answerReport(flags uint8) [][]byte {
	r := &s.reports
	if ready := r.ready.Swap(nil); flags&replication.FlagReport == 0 {
		return nil
	} else if ready != nil {
		return [][]byte{*ready}
	}
	if r.gathering.CompareAndSwap(false, true) {
		select {
		case s.tasks <- s.gatherReport:
		default: // the next Ping asks again
			r.gathering.Store(false)
		}
	}
	return nil
}

func (s *Server) gatherReport() {
	defer s.reports.gathering.Store(false)
	x, ok := storeAs[store.Reporter](s)
	if !ok {
		return
	}
	if report, err := x.Report(); err == nil {
		b, _ := json.Marshal(report) // numbers and text
		s.reports.ready.Store(&b)
	}
}
