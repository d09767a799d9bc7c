package snapshotio

import (
	"regexp"
	"strings"
	"sync"
	"time"
)

// Refusal is why a mover cannot answer now. If a Server's function returns one, unwrapped, a remote
// Reader's error has it too.
type Refusal struct {
	Reason  string // of a target.SourceHealth; may be empty
	Message string // for people
}

func (r Refusal) Error() string { return strings.TrimPrefix(r.Reason+": "+r.Message, ": ") }

var refusalText = regexp.MustCompile(`(?s)^(Source[A-Za-z]{1,40}): (.*)$`)

func parseRefusal(text string) Refusal {
	if parts := refusalText.FindStringSubmatch(text); parts != nil {
		return Refusal{Reason: parts[1], Message: parts[2]}
	}
	return Refusal{Message: text}
}

// stall is a call of a Reader.
type stall struct{ since time.Time }

// stalls has the last error of each call that is being repeated.
type stalls struct {
	mu    sync.Mutex
	calls map[*stall]error
}

func (s *stalls) note(call *stall, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.calls == nil {
		s.calls = map[*stall]error{}
	}
	s.calls[call] = err
}

func (s *stalls) forget(call *stall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.calls, call)
}

// Stalled returns the last error of the oldest call that has failed and is being repeated, if that
// call began more than age ago.
func (r *Reader) Stalled(age time.Duration) (err error) {
	r.stalls.mu.Lock()
	defer r.stalls.mu.Unlock()
	oldest := time.Now().Add(-age)
	for call, last := range r.stalls.calls {
		if call.since.Before(oldest) {
			oldest, err = call.since, last
		}
	}
	return err
}
