// Package proof has what the operator, movers and the kubectl plugin share about the verification
// of backups and about drills: tasks, results, and what a claim's Backups say together. Pure.
package proof
