package bucket_test

import (
	"slices"
	"testing"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
)

func TestProbeRefusesAStoreThatDeniesAbsentObjects(t *testing.T) {
	b := buckettest.NewMemory(buckettest.Options{})
	b.SetFaults(func(c buckettest.Call) buckettest.Fault {
		if c.Verb == buckettest.Get && !slices.Contains(b.Keys(), c.Key) {
			return buckettest.Fault{Err: bucket.ErrDenied}
		}
		return buckettest.Fault{}
	})
	wantError(t, errorOf(bucket.Probe(t.Context(), b)), bucket.ErrDenied, "s3:ListBucket")
}
