//go:build caskzfs && zfsassertions

package dmu

// ZFS as hack/zfs.sh --assertions compiles it.

// #cgo CFLAGS: -DCASK_ZFS_ASSERTIONS
// #cgo LDFLAGS: -lcask-zpool-assertions -lcrypto -llz4 -ltirpc -lz -ldl -lrt -lm -lpthread
import "C"
