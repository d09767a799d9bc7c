package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/minio/minio-go/v7"
)

// socketBufferSize is what the kernel may still have to send when an upload has been read to its end.
const socketBufferSize = 4 << 20

// Put implements [Bucket].
func (s *S3) Put(ctx context.Context, key string, data []byte, options PutOptions) error {
	return s.describe("put", key, s.put(ctx, key, data, options))
}

func (s *S3) put(ctx context.Context, key string, data []byte, options PutOptions) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	if len(data) > MaxObjectSize {
		return fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrTooLarge, len(data), MaxObjectSize)
	}
	if !options.RetainUntil.IsZero() {
		if err := s.requireLocking(ctx); err != nil {
			return err
		}
	}
	locking, err := s.hasLocking(ctx)
	if err != nil {
		return err
	}
	s.locks.forgetVersion(key)
	written, err := s.upload(ctx, key, data, options)
	switch {
	case errors.Is(err, ErrExists):
		return s.adopt(ctx, key, data, options)
	case err != nil || !locking:
		return err
	}
	return s.checkOldest(ctx, key, written, data, options)
}

// upload returns the ID of the new version.
func (s *S3) upload(ctx context.Context, key string, data []byte, options PutOptions) (version string, err error) {
	// Object lock demands a checksum, and MD5 is the one that every store knows. The signature covers it.
	sum := md5.Sum(data)
	request := minio.PutObjectOptions{DisableContentSha256: true}
	if options.IfAbsent {
		request.SetMatchETagExcept("*")
	}
	if !options.RetainUntil.IsZero() {
		request.Mode, request.RetainUntilDate = minio.Compliance, roundUp(options.RetainUntil)
	}
	attempts := 0
	err = s.retry(ctx, func(ctx context.Context, x *exchange) error {
		attempts++
		// A store may refuse a taken key in the middle of a large body, and its reset then overtakes the answer.
		if attempts > 1 && options.IfAbsent && len(data) >= minAskFirstSize && s.isKnownToExist(ctx, key) {
			return &failure{class: ErrExists}
		}
		x.stall *= time.Duration(1 + 2*min(len(data), socketBufferSize)/socketBufferSize)
		body := &upload{data: bytes.NewReader(data)}
		defer body.takeBack()
		info, err := s.client.PutObject(ctx, s.location.Bucket, s.fullKey(key), body, int64(len(data)),
			base64.StdEncoding.EncodeToString(sum[:]), "", request)
		if err == nil && info.ETag == "" {
			return errNotS3
		}
		version = info.VersionID
		return err
	})
	if options.IfAbsent && hasCode(err, "NotImplemented") {
		return "", &failure{class: ErrNoConditionalWrites, cause: "it refuses If-None-Match", next: "replication needs another store"}
	}
	if attempts > 1 && err != nil && !errors.Is(err, ErrExists) {
		err = markUnknown(err)
	}
	return version, err
}

// isKnownToExist asks once. False may also mean that the store did not answer.
func (s *S3) isKnownToExist(ctx context.Context, key string) bool {
	info, err := s.client.StatObject(ctx, s.location.Bucket, s.fullKey(key), minio.StatObjectOptions{})
	return err == nil && info.ETag != ""
}

// markUnknown adds ErrUnavailable to an error that comes after a write may have happened.
func markUnknown(err error) error {
	if errors.Is(err, ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w, so the object may have been written; then: %w", ErrUnavailable, err)
}

// adopt succeeds if the object that has the key is the one that Put was to write.
func (s *S3) adopt(ctx context.Context, key string, data []byte, options PutOptions) error {
	stored, err := s.Get(ctx, key, int64(len(data)))
	switch {
	case errors.Is(err, ErrTooLarge), err == nil && !bytes.Equal(stored, data):
		return ErrExists
	case errors.Is(err, ErrNotFound):
		return &failure{class: ErrUnavailable, cause: "it refused the key as taken, and then had no such object", next: "if that lasts, remove the key's delete marker"}
	case err == nil && !options.RetainUntil.IsZero():
		err = s.retain(ctx, key, options.RetainUntil)
	}
	if err != nil {
		return markUnknown(err)
	}
	return nil
}

// checkOldest finds out whether a new version is the object. If-None-Match does not see one behind a delete marker.
func (s *S3) checkOldest(ctx context.Context, key, written string, data []byte, options PutOptions) error {
	history, err := s.readHistory(ctx, key)
	switch {
	case err != nil:
		return markUnknown(err)
	case !history.exists:
		return &failure{class: ErrUnavailable, cause: "it does not list the object that it has just stored", next: "try again"}
	case history.oldest.VersionID == written:
		s.locks.rememberVersion(key, written)
		return nil
	}
	err = s.adopt(ctx, key, data, options)
	if err != nil && !errors.Is(err, ErrExists) {
		return err
	}
	// The new version is never read. If it is locked, Delete removes it later.
	_ = s.removeVersion(ctx, key, written)
	switch {
	case err == nil || !options.IfAbsent:
		return nil
	case history.hasMarker:
		return err
	}
	return fmt.Errorf("%w, and %w", ErrExists, ErrNoConditionalWrites)
}

// roundUp suits a time to S3, which drops fractions of a second.
func roundUp(t time.Time) time.Time { return t.Add(time.Second - 1).Truncate(time.Second).UTC() }
