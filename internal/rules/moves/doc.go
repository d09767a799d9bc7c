// Package moves decides which replicas move although nothing is broken: to the node of their pod
// (follow.go), and from full nodes to empty ones (rebalance.go). The operator and the kubectl plugin
// write such a decision to status.move, and controllers/volume carries it out. Pure.
//
// These rules hold for every move:
//
//   - The volume is complete and healthy when the move begins, and has no other move.
//   - The destination is open, has room, and has no replica of the volume.
//   - The replicas are spread over zones at least as well as before.
//   - A replica on the node of its pod stays.
//   - After a move has failed, its volume and its destination are left alone for an hour.
package moves
