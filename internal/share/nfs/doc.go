// Package nfs is a client of NFS 4.2 (RFC 8881, RFC 7862) over one stream: the codec, the session
// and the lease. What is open or locked is the caller's business.
//
// The codec is written for byte slices, and not generated: a length from the server is checked
// against the reply that contains it, so no reply makes the client allocate more than its own size.
// A reply has at most maxReply bytes, and at most maxSlots are awaited.
//
// # Failures
//
//	what happens                 what Client.Do does
//	---------------------------  -------------------------------------------------------------
//	the connection breaks        dials again, and repeats the call in its slot. The server
//	                             executes it once
//	the server is in grace       waits, and runs the attempt again
//	the session is unknown       creates one. With a new client ID it first calls Options.Reclaim.
//	                             Then it runs the attempt again, which may repeat an operation
//	the server stays away        waits until the client's context ends
//	a reply cannot be decoded    returns ErrProtocol
//
// # Concurrency
//
// All methods may be called from any goroutine. Attempts run concurrently, and Options.Reclaim runs
// alone, so what an attempt records is complete when Reclaim reads it. An attempt must not call Do,
// or wait for something that does. Each connection has a goroutine that reads; KeepLease waits for
// the last one.
package nfs
