// Package transfer imports a disk image as a claim, and exports a snapshot as a raw image.
//
// Both create a Job in Cask's namespace, with a temporary block claim that the Job owns. They run
// cask-mover in its pod, and stream through the API server (internal/backup/sparse).
//
// An import ends by deleting its temporary claim into the recycle bin, and undeleting the volume
// under the final name. So that name exists only when the data is complete and was read back.
// An export reads a ReadOnlyMany claim, through a second VolumeSnapshotContent with the policy
// Retain. It writes a temporary file, reads it back, and then gives it its name.
//
//	what happens                          what is left
//	------------------------------------  -------------------------------------------------------
//	an error, Ctrl-C or a cut connection  nothing
//	the plugin is killed                  The pod ends by itself, and Kubernetes deletes the Job with
//	                                      its claim. Of an export the temporary file stays, and the
//	                                      content until its snapshot is deleted.
//	... after the data of an import       A complete volume in the recycle bin, for undelete.
//	the final name is taken meanwhile     The same. An export keeps its temporary file.
//
// Concurrency: each call owns one goroutine for its stream, and waits for it.
package transfer
