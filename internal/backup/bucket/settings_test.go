package bucket_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/s3test"
)

func runSettings(t *testing.T, server *s3test.Server) {
	direct := server.NewBucket(t, s3test.BucketOptions{})
	secure := s3test.NewProxy(t, direct).Config
	t.Run("wrong settings", func(t *testing.T) { wrongSettings(t, direct, secure) })
	t.Run("HTTP to TLS", func(t *testing.T) { plainToTLS(t, secure) })
	t.Run("wrong region", func(t *testing.T) { wrongRegion(t, server, direct) })
	t.Run("pasted settings", func(t *testing.T) { pastedSettings(t, direct, secure) })
	t.Run("wrong clock", func(t *testing.T) { wrongClock(t, direct) })
}

func wrongSettings(t *testing.T, direct, secure bucket.Config) {
	for _, test := range []struct {
		name   string
		config bucket.Config
		change func(*bucket.Config)
		class  error
		advice string
	}{
		{"secret key", direct, func(c *bucket.Config) { c.Credentials.SecretAccessKey += "x" }, bucket.ErrDenied, "AWS_SECRET_ACCESS_KEY"},
		{"access key", direct, func(c *bucket.Config) { c.Credentials.AccessKeyID += "x" }, bucket.ErrDenied, "AWS_ACCESS_KEY_ID"},
		{"bucket", direct, func(c *bucket.Config) { c.Bucket = "absent" }, bucket.ErrInvalid, "create the bucket"},
		{"no CA", secure, func(c *bucket.Config) { c.CA = nil }, bucket.ErrInvalid, "set the CA"},
		{"TLS to HTTP", direct, func(c *bucket.Config) { c.Endpoint = strings.TrimPrefix(c.Endpoint, "http://") }, bucket.ErrInvalid, "http://"},
	} {
		for _, region := range []string{"", s3test.Region} {
			t.Run(test.name+"/"+region, func(t *testing.T) {
				config := test.config
				config.Region = region
				test.change(&config)
				b, ctx := s3test.Open(t, config), t.Context()
				for _, err := range []error{
					errorOf(b.Get(ctx, "a", 1)), errorOf(b.List(ctx, bucket.ListOptions{})), b.Put(ctx, "a", []byte("a"), ifAbsent), b.Delete(ctx, "a"),
				} {
					wantError(t, err, test.class, config.Bucket, test.advice)
					keys := direct.Credentials
					if text := fmt.Sprintf("%v %#v", err, err); strings.Contains(text, keys.AccessKeyID) || strings.Contains(text, keys.SecretAccessKey) {
						t.Errorf("the error has a key: %s", text)
					}
				}
			})
		}
	}
}

// plainToTLS: the server answers 400, or just ends the connection.
func plainToTLS(t *testing.T, config bucket.Config) {
	config.Endpoint = strings.Replace(config.Endpoint, "https", "http", 1)
	if _, err := bucket.Probe(t.Context(), s3test.Open(t, config)); err == nil || !strings.Contains(err.Error(), "scheme") {
		t.Errorf("got %v, want advice on the scheme", err)
	}
}

func wrongRegion(t *testing.T, server *s3test.Server, config bucket.Config) {
	config.Region = "eu-west-9"
	_, err := bucket.Probe(t.Context(), s3test.Open(t, config))
	if server.Kind == s3test.Seaweed { // it takes any region
		wantError(t, err, nil)
	} else {
		wantError(t, err, bucket.ErrInvalid, `set the region to "`+s3test.Region)
	}
}

func pastedSettings(t *testing.T, direct, secure bucket.Config) {
	wantError(t, s3test.Open(t, direct).Put(t.Context(), "pasted", []byte("x"), ifAbsent), nil)
	pasted := bucket.Config{
		Endpoint: " " + strings.TrimPrefix(secure.Endpoint, "https://") + "/\r\n", Bucket: "s3://" + secure.Bucket + "/cask/\r\n", Addressing: "Path",
		CA:          bytes.ReplaceAll(secure.CA, []byte("\n"), []byte("\r\n    ")),
		Credentials: bucket.Credentials{AccessKeyID: secure.Credentials.AccessKeyID + "\r\n", SecretAccessKey: `"` + secure.Credentials.SecretAccessKey + "\"\n"},
	}
	wantError(t, errorOf(s3test.Open(t, pasted).Get(t.Context(), "pasted", 1)), nil)
	pasted.Bucket = secure.Bucket
	wantError(t, errorOf(s3test.Open(t, pasted).Get(t.Context(), "cask/pasted", 1)), nil)
	pasted.Prefix = "cas"
	if page, err := s3test.Open(t, pasted).List(t.Context(), bucket.ListOptions{}); err != nil || len(page.Objects) > 0 {
		t.Errorf("another prefix has %+v, %v", page, err)
	}
}

// wrongClock: the clock of a bubble begins in the year 2000.
func wrongClock(t *testing.T, config bucket.Config) {
	synctest.Test(t, func(t *testing.T) {
		wantError(t, errorOf(bucket.Probe(t.Context(), s3test.Open(t, config))), bucket.ErrClockSkew, "synchronize")
	})
}
