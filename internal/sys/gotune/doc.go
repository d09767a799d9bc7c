// Package gotune tunes Go's runtime for programs that mostly wait for disks and networks.
// pkg/store/dmu/DESIGN.md has the measurements.
//
// FitProcs keeps GOMAXPROCS as low as the load allows. With the default, each goroutine
// that becomes ready wakes a thread that looks for more work, finds none and sleeps again.
// At low load that takes up to a third of the CPU time of a target or replica.
//
// SetTimerSlack makes the runtime's monitor thread (sysmon) wake less often. It wakes every
// 20 microseconds while a goroutine is in a system call or in C, and waking it costs more
// than its work. The runtime has no setting for this, but the kernel has: the timer slack.
//
// NextTick lets periodic work share its wake-ups, which are most of an idle process's CPU time.
package gotune
