package block

import (
	"fmt"
	"time"
)

// Command is the host's command that a Request is part of. A Device that delays requests on
// purpose polls it, from any goroutine, until the request is done. Its methods take no locks.
type Command interface {
	// Abandoned reports that no host waits for the result: the command was aborted, or its
	// connection has ended. A delayed request then fails with ErrAbandoned.
	Abandoned() bool
	// Urgent reports that a change of reservations waits for this command.
	Urgent() bool
	// Age is the time since the command arrived, to about a second. It includes the frontend's
	// own queues and the command's earlier requests.
	Age() time.Duration
}

// ErrAbandoned is an ErrClosed for one request only. The request was not executed, because its
// Command was abandoned.
var ErrAbandoned = fmt.Errorf("the host has abandoned the request: %w", ErrClosed)
