// Package checks runs kubectl cask preflight and uninstall --check. It reads the cluster, probes
// the nodes and prints the report. The rules are in internal/rules/preflight and internal/rules/removal.
//
// Lists are read in pages. A resource that cannot be read becomes a finding, and the other checks
// go on. Only preflight writes: it creates probe pods, perhaps in a namespace of their own, and
// deletes them before it returns, also when its context ends.
package checks
