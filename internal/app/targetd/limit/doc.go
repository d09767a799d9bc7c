// Package limit holds the hosts of a volume to its limits of IOPS and bandwidth, and makes copies
// yield to them.
//
// A Limiter wraps the devices that the frontends get. Each limit is a token bucket. Reads and
// changes wait in one queue each, and the queues take turns at a limit that they share.
// An unmap or a write of zeroes is one write without bytes. Flushes never wait.
//
// # Invariants
//
//  1. A request that waits is in flight: the host has no answer. So block.Device promises no
//     order for it, no flush and no snapshot has to cover it, and a compare-and-write waits for it
//     in the frontend as for any other write.
//  2. A frontend confirms that a host is fenced only when the host's requests are done. So no
//     request is executed after that, whatever the Limiter does.
//  3. A request goes to the device that it was submitted to, which belongs to one session.
//  4. A limit never fails the request of a host that waits for the answer.
//  5. Without limits there is no queue, lock, timer, goroutine or allocation.
//
// # While a request waits
//
//	event                                         the request, within sweepInterval
//	--------------------------------------------  ---------------------------------------------
//	its host is fenced, reconnects or is gone     fails with block.ErrAbandoned, not executed
//	the target stops or hands over                the same; the host repeats it at the next one
//	its host aborts it (SCSI)                     the same
//	a change of reservations waits for it         is executed, before that change
//	its command is block.MaxDelay old             is executed
//	the limits change or are removed              follows the new ones
//	its session ends, or the target is fenced     fails in the device below
//	its device is closed                          fails with block.ErrClosed
//
// A request that is executed early counts for the limits of its own queue, but not for shared ones.
// So the other queue keeps its turns while a host has more in flight than block.MaxDelay allows for.
//
// # Concurrency
//
// All methods may be called from any goroutine. Submit never sleeps, because it runs on a
// connection's reader. One goroutine runs while requests wait. No lock is held while a device or
// a Done function is called. The queues are as long as the frontends have requests in flight.
package limit
