package bucket

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
)

// Config says where a bucket is and how to use it. Its texts may be as people paste them.
type Config struct {
	// Endpoint is a host or a URL. Without a scheme it is HTTPS. A path names the bucket and the prefix.
	Endpoint string
	// Bucket is a name, or s3://name/prefix. It may be empty if Endpoint names it.
	Bucket string
	// Prefix is the directory of all keys.
	Prefix string
	// Region is needed only if neither the endpoint's name nor the store tells it.
	Region string
	// Addressing says how requests name the bucket.
	Addressing Addressing
	// CA has PEM certificates, which are trusted besides those of the system.
	CA []byte
	// Credentials are the only ones that are used: none come from the environment or from a metadata service.
	Credentials Credentials
	// BytesPerSecond limits uploads and downloads together. Zero means no limit.
	BytesPerSecond int64

	// StallTimeout ends an attempt that has moved no byte for that long. Zero means 30 seconds.
	StallTimeout time.Duration
	// Attempts bounds the tries of each request. Zero means 5.
	Attempts int
	// RetryDelay is the pause after the first attempt; it then doubles. Zero means half a second.
	RetryDelay time.Duration
}

// Addressing is the place of the bucket's name in a URL.
type Addressing string

// The values of Addressing.
const (
	AddressingAuto    Addressing = ""        // virtual for the clouds that want it, else path
	AddressingPath    Addressing = "path"    // host/bucket/key
	AddressingVirtual Addressing = "virtual" // bucket.host/key
)

// Credentials are static keys. They are hidden when they are printed or encoded as JSON.
type Credentials struct {
	AccessKeyID     string `json:"-"`
	SecretAccessKey string `json:"-"`
	SessionToken    string `json:"-"`
}

func (Credentials) String() string { return "(hidden)" }

// GoString hides the keys from %#v.
func (c Credentials) GoString() string { return c.String() }

// The entries of a Secret with credentials.
const (
	SecretAccessKeyID  = "AWS_ACCESS_KEY_ID"
	SecretAccessKey    = "AWS_SECRET_ACCESS_KEY"
	SecretSessionToken = "AWS_SESSION_TOKEN" // optional
)

// CredentialsFrom reads the entries of a Secret.
func CredentialsFrom(secret map[string][]byte) (Credentials, error) {
	c, err := Credentials{string(secret[SecretAccessKeyID]), string(secret[SecretAccessKey]), string(secret[SecretSessionToken])}.clean()
	if err != nil {
		return Credentials{}, fmt.Errorf("%w (the Secret has the entries %q)", err, slices.Sorted(maps.Keys(secret)))
	}
	return c, nil
}

func (c Credentials) clean() (Credentials, error) {
	for _, field := range []struct {
		name  string
		value *string
	}{{SecretAccessKeyID, &c.AccessKeyID}, {SecretAccessKey, &c.SecretAccessKey}, {SecretSessionToken, &c.SessionToken}} {
		*field.value = trimPasted(strings.TrimPrefix(trimPasted(*field.value), field.name+"="))
		if *field.value == "" && field.name != SecretSessionToken {
			return Credentials{}, fmt.Errorf("%w: the credentials lack %s", ErrInvalid, field.name)
		}
		if strings.ContainsFunc(*field.value, func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }) {
			return Credentials{}, fmt.Errorf("%w: %s has several lines or is not text; store only the key itself", ErrInvalid, field.name)
		}
	}
	return c, nil
}

// hideIn removes the keys from a text of the store, which may quote the request.
func (c Credentials) hideIn(text string) string {
	for _, key := range []string{c.SessionToken, c.SecretAccessKey, c.AccessKeyID} {
		if key != "" {
			text = strings.ReplaceAll(text, key, c.String())
		}
	}
	return text
}

// trimPasted removes spaces, line ends, a byte order mark and a pair of quotes around a value.
func trimPasted(text string) string {
	text = strings.TrimFunc(text, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' })
	if last := len(text) - 1; last > 0 && text[0] == text[last] && (text[0] == '"' || text[0] == '\'') {
		return strings.TrimSpace(text[1:last])
	}
	return text
}
