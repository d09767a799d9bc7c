// Package power cuts the power of a VM that has a whole volume: the writer and its file system,
// the target, and the only replica. Its test has the build tag conformance and is run by
// make vm-power. It has no kubelet, so a cut takes much less time than on the lab's VM.
package power
