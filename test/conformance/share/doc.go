// Package share runs the tests of test/share on the NFS clients of Debian's kernels, in a VM. It needs
// the build tag conformance, and hack/setup.sh --vm.
package share
