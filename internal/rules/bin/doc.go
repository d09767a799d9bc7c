// Package bin has the rules of the recycle bin, for the CSI controller, the operator and the
// plugin. Pure.
//
// A deletionTimestamp cannot be undone, so a volume in the bin only has annotations.
//
//	state        deleted  bin-record     deletionTimestamp  next step, and who takes it
//	-----------  -------  -------------  -----------------  -----------------------------------
//	in use       no       no             no                 Put: the CSI controller
//	in the bin   yes      yes            no                 TakeOut: undelete
//	                                                        delete: the operator, or purge
//	undeleting   no       yes            no                 Forget: undelete, with a bound claim
//	purged       yes      yes            yes                as for any deleted Volume
//
// Invariants:
//
//  1. Each step is a compare-and-swap of the Volume. So of a purge and an undelete exactly one
//     succeeds, and an undelete reports success only after its last swap.
//  2. A volume is neither put into the bin nor purged while a PersistentVolume keeps its data.
//  3. The operator purges only what CanExpire: a mark that was made for this very object, with a
//     declared time.
//
// Failures:
//
//	the undelete is interrupted              The volume is not purged. The same command finishes it.
//	DeleteVolume is repeated, late           It is refused, or the undelete takes the volume out again.
//	the CSI controller's clock is behind     The time counts from when the operator saw the mark.
//	the operator's clock is ahead            The API server's clock must agree.
//	the Volume is restored with an old mark  It may have been used since, so it stays until a purge.
//	an earlier release drops keepDeleted     It stays until a purge.
//	the annotations are edited               It stays until a purge, unless they still make sense.
package bin
