package bucket

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

var cleanLocations = []struct{ endpoint, bucket, prefix, want string }{
	{"s3.example", "data", "", "https://s3.example/data"},
	{" HTTPS://S3.Example.:443/\r\n", "data\r\n", " /a//b/ ", "https://s3.example/data/a/b"},
	{"\ufeff'http://minio.minio.svc:9000/'", `"data"`, "/", "http://minio.minio.svc:9000/data"},
	{"s3.example:9000", "data/a", "", "https://s3.example:9000/data/a"},
	{"http://[2001:db8::1]:80", "S3://data/a/", "a", "http://[2001:db8::1]/data/a"},
	{"192.0.2.1:9000/data/a/", "", "", "https://192.0.2.1:9000/data/a"},
	{"https://s3.example/data", "data", "a", "https://s3.example/data/a"},
	{"https://my.data.s3.eu-west-1.amazonaws.com/a/", "", "", "https://s3.eu-west-1.amazonaws.com/my.data/a"},
	{"data.s3.amazonaws.com", "arn:aws:s3:::data", "", "https://s3.amazonaws.com/data"},
	{"s3.dualstack.eu-west-1.amazonaws.com", "data", "", "https://s3.dualstack.eu-west-1.amazonaws.com/data"},
	{"bucket.vpce-1.s3.eu-west-1.vpce.amazonaws.com", "data", "", "https://bucket.vpce-1.s3.eu-west-1.vpce.amazonaws.com/data"},
	{"https://data.fra1.digitaloceanspaces.com", "data", "", "https://fra1.digitaloceanspaces.com/data"},
}

func TestLocation(t *testing.T) {
	for _, test := range cleanLocations {
		got, err := Config{Endpoint: test.endpoint, Bucket: test.bucket, Prefix: test.prefix}.Location()
		if err != nil || got.String() != test.want {
			t.Errorf("%q: got %v, %v", test, got, err)
		}
	}
}

func TestOpenRefuses(t *testing.T) {
	for advice, changes := range map[string][]Config{
		"endpoint is missing": {{Endpoint: " "}},
		"write a host": {
			{Endpoint: "ftp://a"}, {Endpoint: "a b"}, {Endpoint: "a:0"}, {Endpoint: "a:70000"}, {Endpoint: "a:b"}, {Endpoint: "https://"},
			{Endpoint: "https:/a"}, {Endpoint: "2001:db8::1"},
		},
		"make it the bucket": {{Endpoint: "s3://data/a"}},
		"into the Secret":    {{Endpoint: "https://id:hush@a"}, {Endpoint: "id:hush/x@a"}, {Endpoint: "a/?X-Amz-Signature=hush"}, {Bucket: "s3://id:hush/x@data"}},
		"remove one":         {{Endpoint: "a/other"}},
		"two prefixes":       {{Bucket: "data/a", Prefix: "b"}},
		"name is missing":    {{Bucket: "s3://"}},
		"lower-case":         {{Bucket: "Data"}, {Bucket: "my data"}, {Bucket: "ab"}},
		"is a URL":           {{Bucket: "https://a/data"}},
		"backups/prod":       {{Prefix: "../a"}, {Prefix: "a b"}, {Prefix: `a\b`}},
		"eu-west-1":          {{Region: "Europe (Ireland)"}},
		"path or virtual":    {{Addressing: "true"}},
		"PEM":                {{CA: []byte("LS0tLS1CRUdJTg==")}},
		"negative":           {{BytesPerSecond: -1}},
		"lack AWS_SECRET":    {{Credentials: Credentials{AccessKeyID: "hush"}}},
		"several lines":      {{Credentials: Credentials{AccessKeyID: "[default]\nhush", SecretAccessKey: "hush"}}},
	} {
		for _, config := range changes {
			if config.Endpoint == "" {
				config.Endpoint = "s3.example"
			}
			if config.Bucket == "" {
				config.Bucket = "data"
			}
			if config.Credentials == (Credentials{}) {
				config.Credentials = Credentials{AccessKeyID: "hush", SecretAccessKey: "hush"}
			}
			if _, err := Open(config); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), advice) || strings.Contains(err.Error(), "hush") {
				t.Errorf("%+v: got %v, want %q and no secret", config, err, advice)
			}
		}
	}
}

func TestCredentials(t *testing.T) {
	got, err := CredentialsFrom(map[string][]byte{SecretAccessKeyID: []byte("AWS_ACCESS_KEY_ID=\"hush\"\r\n"), SecretAccessKey: []byte(" hush/+=\n")})
	if want := (Credentials{AccessKeyID: "hush", SecretAccessKey: "hush/+="}); err != nil || got != want {
		t.Errorf("got %q and %q, %v", got.AccessKeyID, got.SecretAccessKey, err)
	}
	config := Config{Credentials: got}
	encoded, _ := json.Marshal(config)
	if text := fmt.Sprintf("%v %+v %#v %s", config, config, config, encoded); strings.Contains(text, "hush") {
		t.Errorf("a key is shown: %s", text)
	}
	if _, err := CredentialsFrom(map[string][]byte{"accessKey": nil}); err == nil || !strings.Contains(err.Error(), `["accessKey"]`) {
		t.Errorf("got %v, want the names of the entries", err)
	}
}

// TestClassify has answers that the test servers do not give.
func TestClassify(t *testing.T) {
	s := &S3{config: Config{Credentials: Credentials{AccessKeyID: "hush1", SecretAccessKey: "hush2", SessionToken: "hush3"}}}
	for _, test := range []struct {
		answer minio.ErrorResponse
		skew   time.Duration
		class  error
		text   string
	}{
		{minio.ErrorResponse{StatusCode: http.StatusForbidden, Code: "QuotaExceeded"}, 0, ErrFull, "quota"},
		{minio.ErrorResponse{StatusCode: http.StatusForbidden, Code: "AccessDenied"}, -time.Hour, ErrClockSkew, "1h"},
		{minio.ErrorResponse{StatusCode: http.StatusConflict, Code: "ConditionalRequestConflict"}, 0, ErrUnavailable, "Conflict"},
		{minio.ErrorResponse{StatusCode: http.StatusMovedPermanently, Code: "PermanentRedirect", Region: "eu-west-1"}, 0, ErrInvalid, `"eu-west-1"`},
		{minio.ErrorResponse{StatusCode: http.StatusBadRequest, Code: "InvalidToken", Message: "hush1\nhush2 hush3" + strings.Repeat("x", 9999)}, 0, ErrDenied, "renew"},
	} {
		err := s.classify(test.answer, test.skew)
		if text := err.Error(); !errors.Is(err, test.class) || !strings.Contains(text, test.text) || strings.Contains(text, "hush") || len(text) > 500 {
			t.Errorf("%s: got %v", test.answer.Code, err)
		}
	}
}

// FuzzLocation: the clean form of a location means the same.
func FuzzLocation(f *testing.F) {
	for _, test := range cleanLocations {
		f.Add(test.endpoint, test.bucket, test.prefix)
	}
	f.Fuzz(func(t *testing.T, endpoint, bucket, prefix string) {
		first, err := Config{Endpoint: endpoint, Bucket: bucket, Prefix: prefix}.Location()
		if err != nil {
			return
		}
		if second, err := (Config{Endpoint: first.String()}).Location(); err != nil || second != first {
			t.Errorf("%+v became %+v, %v", first, second, err)
		}
	})
}
