package bucket

import (
	"context"
	"encoding/xml"
	"errors"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	lockCheckInterval = 5 * time.Minute // object lock can be switched on later, but never off
	maxKnownVersions  = 1 << 14
)

// lockState is what is known about the bucket's object lock.
type lockState struct {
	mu       sync.Mutex
	enabled  bool
	checked  time.Time
	versions map[string]string // the oldest version of a key
}

func (l *lockState) lookUp() (enabled, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.enabled, l.enabled || !l.checked.IsZero() && time.Since(l.checked) < lockCheckInterval
}

func (l *lockState) record(enabled bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.enabled, l.checked = l.enabled || enabled, time.Now()
}

func (l *lockState) findVersion(key string) (string, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	version, ok := l.versions[key]
	return version, ok
}

func (l *lockState) rememberVersion(key, version string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.versions == nil || len(l.versions) >= maxKnownVersions {
		l.versions = map[string]string{}
	}
	l.versions[key] = version
}

func (l *lockState) forgetVersion(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.versions, key)
}

func (s *S3) hasLocking(ctx context.Context) (bool, error) {
	if enabled, known := s.locks.lookUp(); known {
		return enabled, nil
	}
	err := s.requireLocking(ctx)
	if errors.Is(err, ErrNoLocking) {
		return false, nil
	}
	return err == nil, err
}

// requireLocking asks the store, unless the bucket is known to have object lock.
func (s *S3) requireLocking(ctx context.Context) error {
	if enabled, _ := s.locks.lookUp(); enabled {
		return nil
	}
	var state string
	err := s.retry(ctx, func(ctx context.Context, _ *exchange) (err error) {
		state, _, _, _, err = s.client.GetObjectLockConfig(ctx, s.location.Bucket)
		if _, ok := errors.AsType[xml.UnmarshalError](err); ok { // a store that does not know the request lists the bucket
			return nil
		}
		return err
	})
	missing := &failure{class: ErrNoLocking, next: "switch on object lock for the bucket, or do not lock backups"}
	switch {
	case err == nil && state == "Enabled":
		s.locks.record(true)
		return nil
	case errors.Is(err, ErrDenied) && hasCode(err, "AccessDenied"):
		missing.cause, missing.next = "or the keys may not ask for it", "allow s3:GetBucketObjectLockConfiguration"
	case err != nil && !isRefusedRequest(err):
		return err
	}
	s.locks.record(false)
	return missing
}

// isRefusedRequest reports whether the store has understood bucket and signature, and has no such thing. Stores have
// many codes for that.
func isRefusedRequest(err error) bool {
	f, ok := errors.AsType[*failure](err)
	if !ok || f.code == "" || !errors.Is(err, ErrInvalid) {
		return false
	}
	_, hasOtherMeaning := verdictOfCode[f.code]
	return !hasOtherMeaning
}

// withVersion calls use with the ID of the version that is the object. That is empty without object lock.
func (s *S3) withVersion(ctx context.Context, key string, use func(version string) error) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	locking, err := s.hasLocking(ctx)
	if err != nil {
		return err
	}
	if !locking {
		return use("")
	}
	if version, ok := s.locks.findVersion(key); ok {
		if err := use(version); !errors.Is(err, ErrNotFound) && !isRefusedRequest(err) {
			return err
		}
		s.locks.forgetVersion(key)
	}
	history, err := s.readHistory(ctx, key)
	if err != nil {
		return err
	}
	if !history.exists {
		return ErrNotFound
	}
	s.locks.rememberVersion(key, history.oldest.VersionID)
	return use(history.oldest.VersionID)
}

// Retain implements [Bucket].
func (s *S3) Retain(ctx context.Context, key string, until time.Time) error {
	return s.describe("lock", key, s.retain(ctx, key, until))
}

func (s *S3) retain(ctx context.Context, key string, until time.Time) error {
	if err := s.requireLocking(ctx); err != nil {
		return err
	}
	return s.withVersion(ctx, key, func(version string) error {
		err := s.extendLock(ctx, key, version, until)
		if errors.Is(err, ErrDenied) || isRefusedRequest(err) { // another client may just have set a later time
			err = s.extendLock(ctx, key, version, until)
		}
		return err
	})
}

func (s *S3) extendLock(ctx context.Context, key, version string, until time.Time) error {
	lock, err := s.readLock(ctx, key, version)
	if err != nil || lock.mode == minio.Compliance && !lock.until.Before(until) {
		return err
	}
	if lock.until.After(until) {
		until = lock.until
	}
	return s.retry(ctx, func(ctx context.Context, _ *exchange) error {
		return s.client.PutObjectRetention(ctx, s.location.Bucket, s.fullKey(key),
			minio.PutObjectRetentionOptions{Mode: new(minio.Compliance), RetainUntilDate: new(roundUp(until)), VersionID: version})
	})
}

// retention is the lock of a version, and the store's time when it was read.
type retention struct {
	mode       minio.RetentionMode
	until, now time.Time
}

func (s *S3) readLock(ctx context.Context, key, version string) (lock retention, err error) {
	err = s.retry(ctx, func(ctx context.Context, x *exchange) error {
		mode, until, err := s.client.GetObjectRetention(ctx, s.location.Bucket, s.fullKey(key), version)
		if err == nil && mode != nil && until != nil {
			lock = retention{*mode, *until, x.serverTime}
		}
		return err
	})
	if isRefusedRequest(err) {
		return retention{}, nil
	}
	return lock, err
}
