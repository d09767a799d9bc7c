// Package recovery plans how volumes come back from their extents alone, and how one continues
// whose majority is gone. Pure. docs/recovery.md is the manual.
//
// # Invariants
//
//  1. A plan names a possible loss unless it has an extent of each replica that can have voted last.
//     It is carried out only if the loss is accepted.
//  2. A plan never picks a history. It gives the replication core every extent that may be the newest.
//  3. Extents of two histories are never used together, as far as they can be told apart.
//  4. An extent that is left out stays as it is.
//  5. A claim's name goes only to the volume that had it last, by a description that is current.
//
// # Which extents are used
//
//	what the extents have                        what is used          loss
//	-------------------------------------------  --------------------  ------------------------------
//	a current description, and all its voters    those that it lists   none
//	... but a voter is missing or damaged        those that it lists   the quorum rule says how much
//	... but new replicas are missing that could  those that it lists   possible
//	    have continued alone
//	no description, or one that an older         those of the newest   possible: the voters are unknown
//	    release has let go out of date           epoch
//	two histories, or two of one replica         none                  a person leaves some out
//	one that could not be read now               none                  a person tries again
//
// Voters change one at a time, and replicas learn of a new one before it is rebuilt from them. So if
// the newest description that was found is not the last one, a replica that it lists is missing.
package recovery
