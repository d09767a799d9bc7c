// Package zfs checks that stock ZFS imports what replicas wrote. It runs Debian's
// kernel in a VM twice: with Debian 12's ZFS, and with the one in hack/pins.txt.
// Its test has the build tag conformance and is run by make vm-zfs. That compiles
// both sets of modules once (twenty CPU minutes), and then takes five minutes.
package zfs
