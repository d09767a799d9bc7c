package lun

import "time"

// delayable is a Task as the block.Command of its requests.
type delayable Task

// Abandoned is true after Task.Abort.
func (d *delayable) Abandoned() bool { return d.aborted.Load() }

// Urgent is true while a PERSISTENT RESERVE OUT waits for its turn.
func (d *delayable) Urgent() bool { return d.u.order.reserving.Load() > 0 }

// Age is the time since Task.Prepare.
func (d *delayable) Age() time.Duration { return (*Task)(d).readClock() - d.arrived }

func (t *Task) readClock() time.Duration {
	if t.Clock == nil {
		return 0
	}
	return time.Duration(t.Clock.Load())
}
