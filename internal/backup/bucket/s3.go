package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/time/rate"
)

const (
	defaultStallTimeout = 30 * time.Second
	defaultAttempts     = 5
	defaultRetryDelay   = 500 * time.Millisecond
	maxRetryDelay       = 30 * time.Second
)

// S3 is a [Bucket] on an S3 server.
type S3 struct {
	config    Config
	location  Location
	client    *minio.Core
	transport transport
	limiter   *rate.Limiter
	locks     lockState
}

// Open checks the settings. It does not use the network: [Probe] does.
func Open(config Config) (*S3, error) {
	location, err := config.Location()
	if err != nil {
		return nil, err
	}
	if config, err = config.withDefaults(); err != nil {
		return nil, err
	}
	lookup, ok := map[Addressing]minio.BucketLookupType{
		AddressingAuto: minio.BucketLookupAuto, "auto": minio.BucketLookupAuto, AddressingPath: minio.BucketLookupPath, AddressingVirtual: minio.BucketLookupDNS,
	}[Addressing(strings.ToLower(trimPasted(string(config.Addressing))))]
	if !ok {
		return nil, fmt.Errorf("%w: addressing %.80q: write path or virtual, or leave it out", ErrInvalid, config.Addressing)
	}
	s := &S3{config: config, location: location, limiter: newLimiter(config.BytesPerSecond)}
	if s.transport, err = newTransport(config.CA); err != nil {
		return nil, err
	}
	keys := config.Credentials
	s.client, err = minio.NewCore(location.Host, &minio.Options{
		Creds:  credentials.NewStaticV4(keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken),
		Secure: location.Scheme == "https", Region: location.Region, BucketLookup: lookup, Transport: s.transport,
		MaxRetries: 1, // its own retries would hide that a write may have happened
	})
	if err != nil {
		return nil, fmt.Errorf("%w: endpoint %s: %w", ErrInvalid, location.Host, err)
	}
	s.client.SetS3EnableDualstack(strings.Contains(location.Host, ".dualstack."))
	return s, nil
}

func (c Config) withDefaults() (_ Config, err error) {
	if c.BytesPerSecond < 0 || c.StallTimeout < 0 || c.Attempts < 0 || c.RetryDelay < 0 {
		return Config{}, fmt.Errorf("%w: bandwidth, timeout, attempts and delay must not be negative", ErrInvalid)
	}
	c.StallTimeout = cmp.Or(c.StallTimeout, defaultStallTimeout)
	c.Attempts = cmp.Or(c.Attempts, defaultAttempts)
	c.RetryDelay = cmp.Or(c.RetryDelay, defaultRetryDelay)
	c.Credentials, err = c.Credentials.clean()
	return c, err
}

// String returns the URL of the prefix.
func (s *S3) String() string { return s.location.String() }

// Close ends the idle connections.
func (s *S3) Close() { s.transport.CloseIdleConnections() }

func (s *S3) fullKey(key string) string {
	if s.location.Prefix == "" {
		return key
	}
	return s.location.Prefix + "/" + key
}

// describe adds the operation and the object to an error.
func (s *S3) describe(verb, key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s s3://%s at %s: %w", verb, path.Join(s.location.Bucket, s.fullKey(key)), s.location.Host, err)
}

// retry calls try until it has an answer other than ErrUnavailable, or has used all attempts.
func (s *S3) retry(ctx context.Context, try func(context.Context, *exchange) error) error {
	delay := s.config.RetryDelay
	for attempt := 1; ; attempt++ {
		err := s.attempt(ctx, try)
		// After this answer the S3 client knows the region.
		foundRegion := attempt == 1 && s.location.Region == "" && hasCode(err, "AuthorizationHeaderMalformed")
		if attempt == s.config.Attempts || !errors.Is(err, ErrUnavailable) && !foundRegion {
			return err
		}
		if err := pause(ctx, delay/2+rand.N(delay)); err != nil {
			return err
		}
		delay = min(2*delay, maxRetryDelay)
	}
}

func (s *S3) attempt(parent context.Context, try func(context.Context, *exchange) error) error {
	if err := parent.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	x := &exchange{cancel: cancel, stall: s.config.StallTimeout, limiter: s.limiter}
	x.timer = time.AfterFunc(x.stall, func() { cancel(errStalled) })
	defer x.timer.Stop()
	err := try(context.WithValue(ctx, exchangeKey{}, x), x)
	switch {
	case err == nil:
		return nil
	case parent.Err() != nil:
		return parent.Err()
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	}
	var skew time.Duration
	if !x.serverTime.IsZero() {
		skew = time.Until(x.serverTime)
	}
	return s.classify(err, skew)
}
