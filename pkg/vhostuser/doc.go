// Package vhostuser connects a front end to a vhost-user back end that has a disk: it
// negotiates, shares memory, and sets up one split ring. The caller drives the ring.
//
// # After a lost connection
//
// Each connection has new memory and a new ring, so an old back end cannot answer any more.
// The caller sends again what was not answered. That is safe under two rules:
//
//   - A Source connects only when the back end before can no longer write. Otherwise its last
//     write could land after a newer one.
//   - Writes that were answered and not flushed are still there. A Source that cannot promise
//     this changes Disk.Generation, and Dial refuses to continue.
//
// # Concurrency
//
// Session.Hangup may be called from any goroutine, everything else from one.
package vhostuser
