//go:build caskzfs

package dmu_test

import (
	"encoding/binary"
	"regexp"
	"testing"
)

// TestFeaturesStay: the zdb of ZFS 2.1 also reads a pool with newer features that only a writer must know.
func TestFeaturesStay(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := made(t, mib)
	must(t, open(t, o).Close())
	objects := zdb(t, o, "-dddd", o.Pool, "1")
	var features int
	for _, list := range regexp.MustCompile(`features_for_(?:read|write) = (\d+)`).FindAllSubmatch(objects, -1) {
		features += len(regexp.MustCompile(`(?m)^\s+[\w.-]+:\w+ = \d+`).FindAll(zdb(t, o, "-dddd", o.Pool, string(list[1])), -1))
	}
	if features != 34 {
		t.Errorf("the pool has %d features, and ZFS 2.1 knows 34", features)
	}
}

// TestNoTimesOfTXGs: an export that writes them aborts the process if the pool is suspended.
func TestNoTimesOfTXGs(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := made(t, mib)
	must(t, open(t, o).Close())
	if found := regexp.MustCompile(`\S*txg_log_time\S*`).FindAll(zdb(t, o, "-dddd", o.Pool, "1"), -1); found != nil {
		t.Errorf("the pool has %s", found)
	}
}

// TestLogRecordsStay: older replicas take all bits but the highest for the Seq, also in a record that ZFS has split.
func TestLogRecordsStay(t *testing.T) {
	if runInChild(t) {
		return
	}
	c := crash(t, true)
	const end = 4<<10 + 128<<10 // of operation 3
	for _, at := range findInExtent(t, c.o.Path, c.middle[len(c.middle)-8:]) {
		for b := readExtent(t, c.o.Path, at-128<<10, 128<<10); len(b) >= 32; b = b[8:] {
			var lr struct{ Object, Off, Len, Flags uint64 }
			if _, err := binary.Decode(b, binary.NativeEndian, &lr); err != nil || lr.Object != 1 || lr.Off <= 4<<10 || lr.Off+lr.Len != end {
				continue
			}
			if lr.Flags != 3 {
				t.Errorf("the last piece of operation 3 has the Seq %#x", lr.Flags)
			}
			return
		}
	}
	t.Error("the log has no last piece of operation 3")
}
