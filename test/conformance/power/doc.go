// Package power cuts the power of a VM that has a whole volume: the writer and its file system,
// the target, and the only replica. Its test has the build tag conformance and is run by
// make vm-power. A cut takes a tenth of the time that it takes on a Kubernetes node in a VM.
package power
