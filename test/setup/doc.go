// Package setup tests the scripts that prepare a machine. hack/setup.sh runs with the real apt, which
// only simulates, on a copy of this machine's list of installed packages. hack/pinned.sh downloads
// from a mirror on the loopback address, with and without apt.
package setup
