//go:build caskzfs && !zfsassertions

package dmu

// ZFS as hack/zfs.sh compiles it.

// #cgo LDFLAGS: -lcask-zpool -lcrypto -llz4 -ltirpc -lz -ldl -lrt -lm -lpthread
import "C"
