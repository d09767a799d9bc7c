package bucket

import (
	"context"
	"errors"
	"time"

	"github.com/minio/minio-go/v7"
)

// Delete implements [Bucket].
func (s *S3) Delete(ctx context.Context, key string) error {
	return s.describe("delete", key, s.remove(ctx, key))
}

func (s *S3) remove(ctx context.Context, key string) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	locking, err := s.hasLocking(ctx)
	if err != nil {
		return err
	}
	if !locking {
		return s.removeVersion(ctx, key, "")
	}
	defer s.locks.forgetVersion(key)
	for {
		history, err := s.readHistory(ctx, key)
		if err != nil {
			return err
		}
		// The oldest goes last, so that no other version ever becomes the object.
		for _, version := range history.newest {
			if err := s.removeVersion(ctx, key, version); err != nil {
				return s.explainRefusal(ctx, key, version, err)
			}
		}
		if len(history.newest) < maxHistory {
			return nil
		}
	}
}

func (s *S3) removeVersion(ctx context.Context, key, version string) error {
	err := s.retry(ctx, func(ctx context.Context, _ *exchange) error {
		return s.client.RemoveObject(ctx, s.location.Bucket, s.fullKey(key), minio.RemoveObjectOptions{VersionID: version})
	})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// explainRefusal looks for a lock. Stores report one with the same codes as a missing right.
func (s *S3) explainRefusal(ctx context.Context, key, version string, refusal error) error {
	if !errors.Is(refusal, ErrDenied) && !isRefusedRequest(refusal) {
		return refusal
	}
	lock, err := s.readLock(ctx, key, version)
	if errors.Is(err, ErrUnavailable) {
		return err
	}
	const justEnded = time.Minute
	if err == nil && lock.until.Add(justEnded).After(lock.now) && !lock.until.IsZero() {
		return &failure{class: ErrLocked, cause: "until " + lock.until.UTC().Format(time.RFC3339)}
	}
	var hold *minio.LegalHoldStatus
	err = s.retry(ctx, func(ctx context.Context, _ *exchange) (err error) {
		hold, err = s.client.GetObjectLegalHold(ctx, s.location.Bucket, s.fullKey(key), minio.GetObjectLegalHoldOptions{VersionID: version})
		return err
	})
	if err == nil && hold != nil && *hold == minio.LegalHoldEnabled {
		return &failure{class: ErrLocked, cause: "by a legal hold"}
	}
	return refusal
}
