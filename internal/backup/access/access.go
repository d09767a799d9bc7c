// Package access turns a BackupStore and the data of its Secrets into a bucket and keys, and a
// volume into a member of a point. Movers and the kubectl plugin share it. It does not use the network.
package access

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/settings"
)

// The notes of a point that belongs to a group of backups.
const (
	NoteGroup     = "group"     // its name
	NoteGroupSize = "groupSize" // the number of its backups, in decimal
)

// OpenBucket returns the bucket of a store. secret is the data of the Secret that the spec names.
func OpenBucket(spec v1alpha1.BackupStoreSpec, secret map[string][]byte) (*bucket.S3, error) {
	parsed, err := settings.StoreOf(spec)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", bucket.ErrInvalid, err)
	}
	if len(secret) == 0 {
		return nil, fmt.Errorf("%w: Secret %s is missing or empty; create it in Cask's namespace with %s and %s",
			bucket.ErrInvalid, spec.Secret, v1alpha1.KeyAccessKeyID, v1alpha1.KeySecretAccessKey)
	}
	credentials, err := bucket.CredentialsFrom(secret)
	if err != nil {
		return nil, fmt.Errorf("read Secret %s: %w", spec.Secret, err)
	}
	return bucket.Open(bucket.Config{Endpoint: spec.Endpoint, Bucket: spec.Bucket, Prefix: spec.Prefix, Region: spec.Region,
		CA: secret[v1alpha1.KeyCA], Credentials: credentials, BytesPerSecond: parsed.Bandwidth})
}

// OptionsOf returns the options of a store's series.
func OptionsOf(spec v1alpha1.BackupStoreSpec, keys series.Keys) series.Options {
	return series.Options{Keys: keys, Lock: time.Duration(spec.LockDays) * 24 * time.Hour}
}

// MemberOf describes a snapshot for the bucket. The caller adds a name if the point has several members.
func MemberOf(from backups.Origin, volumeUID string, size int64) series.Member {
	claim, _ := json.Marshal(from.Claim) // API types always marshal
	spec, _ := json.Marshal(from.Spec)
	if len(claim)+len(spec) > series.MaxDescription { // a backup without labels is better than none
		from.Claim.Labels = nil
		claim, _ = json.Marshal(from.Claim)
	}
	return series.Member{Size: uint64(size), Claim: claim, Spec: spec,
		Snapshot: series.Snapshot{Volume: from.Volume, UID: volumeUID, Epoch: uint64(from.Epoch), Seq: uint64(from.Seq)}}
}

// ClaimOf returns the claim of a member. It is empty if the bucket has none that is valid.
func ClaimOf(m series.Member) (claim v1alpha1.BackupClaim) {
	if json.Unmarshal(m.Claim, &claim) != nil {
		return v1alpha1.BackupClaim{}
	}
	return claim
}
