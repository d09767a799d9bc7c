package bucket

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"
)

// ProbeDirectory holds the objects of [Probe]. Other users of the bucket must leave that name alone.
const ProbeDirectory = "_probe/"

const (
	probeLock    = time.Minute
	probeMaxAge  = time.Hour
	probeMaxSize = 1 << 10
)

// Features are what a store was seen to do.
type Features struct {
	ConditionalWrites bool          // a second put with IfAbsent was refused
	Locking           bool          // a locked object could not be deleted
	ClockOffset       time.Duration // the store's clock minus that of this machine; exact to about two seconds
}

// Probe tries each operation on small objects of its own. An error means that the bucket cannot take backups.
// It leaves one locked object if the bucket has object lock; a later Probe removes it.
func Probe(ctx context.Context, b Bucket) (features Features, err error) {
	page, err := b.List(ctx, ListOptions{Prefix: ProbeDirectory, Limit: 100})
	if err != nil {
		return Features{}, err
	}
	now := time.Now()
	if !page.Now.IsZero() {
		features.ClockOffset, now = page.Now.Sub(now).Round(time.Second), page.Now
	}
	for _, old := range page.Objects {
		if now.Sub(old.Modified) < probeMaxAge {
			continue
		}
		if err := b.Delete(ctx, old.Key); err != nil && !errors.Is(err, ErrLocked) {
			return Features{}, err
		}
	}
	if features.ConditionalWrites, err = probeConditionalWrites(ctx, b); err != nil {
		return Features{}, err
	}
	if features.Locking, err = probeLocking(ctx, b, now.Add(probeLock)); err != nil {
		return Features{}, err
	}
	return features, nil
}

func probeConditionalWrites(ctx context.Context, b Bucket) (bool, error) {
	key, content := ProbeDirectory+rand.Text(), rand.Text()
	// Each use of a series ends at a manifest that does not exist. Amazon S3 denies that to keys with too few rights.
	if _, err := b.Get(ctx, key, probeMaxSize); !errors.Is(err, ErrNotFound) {
		return false, fmt.Errorf("ask for an object that does not exist, which needs s3:GetObject and s3:ListBucket: %w", cmp.Or(err, ErrExists))
	}
	if err := b.Put(ctx, key, []byte(content), PutOptions{}); err != nil {
		return false, err
	}
	if got, err := b.Get(ctx, key, probeMaxSize); err != nil {
		return false, err
	} else if string(got) != content {
		return false, fmt.Errorf("%w: %s was read back with other content; check that the endpoint is an S3 server", ErrInvalid, key)
	}
	err := b.Put(ctx, key, []byte(rand.Text()), PutOptions{IfAbsent: true})
	unsupported := err == nil || errors.Is(err, ErrNoConditionalWrites)
	if !unsupported && !errors.Is(err, ErrExists) {
		return false, err
	}
	// A bucket with default retention locks every object.
	if err := b.Delete(ctx, key); err != nil && !errors.Is(err, ErrLocked) {
		return false, err
	}
	return !unsupported, nil
}

func probeLocking(ctx context.Context, b Bucket, until time.Time) (bool, error) {
	key := ProbeDirectory + rand.Text()
	err := b.Put(ctx, key, []byte(key), PutOptions{RetainUntil: until})
	if errors.Is(err, ErrNoLocking) || errors.Is(err, ErrDenied) { // keys need no right to lock unless backups are locked
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err = b.Delete(ctx, key); errors.Is(err, ErrLocked) {
		return true, nil
	}
	return false, err
}
