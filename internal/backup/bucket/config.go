package bucket

import "time"

// Config says where a bucket is and how to use it. Its texts may be as people paste them.
type Config struct {
	// Endpoint is a host or a URL. Without a scheme it is HTTPS. A path names the bucket and the prefix.
	// Empty means Amazon S3.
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
