package bucket

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// maxClockSkew is the difference that S3 tolerates.
const maxClockSkew = 15 * time.Minute

// failure is the error of an attempt. It does not wrap the S3 client's error, which may quote credentials.
type failure struct {
	class error
	code  string // of S3; empty if the store gave none
	cause string
	next  string
}

func (f *failure) Unwrap() error { return f.class }

func (f *failure) Error() string {
	text := f.class.Error()
	if f.cause != "" {
		text += " (" + f.cause + ")"
	}
	if f.next != "" {
		text += "; " + f.next
	}
	return text
}

func hasCode(err error, code string) bool {
	f, ok := errors.AsType[*failure](err)
	return ok && f.code == code
}

type verdict struct {
	class error
	next  string
}

var (
	unavailable = verdict{ErrUnavailable, "check the store, the network to it, and the scheme and port of the endpoint"}
	full        = verdict{ErrFull, "add space or raise the quota, or keep fewer backups"}
	denied      = verdict{ErrDenied, "check the keys in the Secret, and their rights on this bucket and prefix"}
	wrongKeys   = verdict{ErrDenied, "check " + SecretAccessKeyID + " and " + SecretAccessKey + " in the Secret"}
	wrongToken  = verdict{ErrDenied, "renew " + SecretSessionToken + " in the Secret, or use keys that do not expire"}
	wrongRegion = verdict{ErrInvalid, "check the region and the endpoint"}
	wrongClock  = verdict{ErrClockSkew, "synchronize the clocks of the node and of the store"}
	notS3       = verdict{ErrUnavailable, "check that the store is running, and that the endpoint has the scheme and the port of its S3 API"}
)

// verdictOfCode has the codes of Amazon S3, and those that MinIO, Ceph, Backblaze and versitygw add.
var verdictOfCode = map[string]verdict{
	"NoSuchKey":     {class: ErrNotFound},
	"NoSuchVersion": {class: ErrNotFound},
	"NoSuchBucket":  {ErrInvalid, "create the bucket, or correct its name"},

	"InvalidAccessKeyId": wrongKeys, "SignatureDoesNotMatch": wrongKeys, "XAdminUserNotFound": wrongKeys,
	"ExpiredToken": wrongToken, "InvalidToken": wrongToken,
	"AuthorizationHeaderMalformed": wrongRegion, "InvalidRegion": wrongRegion, "PermanentRedirect": wrongRegion,
	"RequestTimeTooSkewed": wrongClock,
	"InvalidObjectState":   {ErrDenied, "bring the object back from the archive, and remove the lifecycle rule that moved it there"},

	"QuotaExceeded": full, "InsufficientStorage": full, "XMinioStorageFull": full, "XMinioAdminBucketQuotaExceeded": full,
	"cap_exceeded": full, "storage_cap_exceeded": full, "EntityTooLarge": {ErrTooLarge, "raise the size limit of the store or its proxy"},

	"BadDigest": unavailable, "IncompleteBody": unavailable, "RequestTimeout": unavailable, "SlowDown": unavailable,
	"ConditionalRequestConflict": unavailable, "OperationAborted": unavailable,
}

func verdictOfStatus(status int) verdict {
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden:
		return denied
	case http.StatusPreconditionFailed:
		return verdict{class: ErrExists}
	case http.StatusRequestedRangeNotSatisfiable:
		return verdict{class: ErrRange}
	case http.StatusRequestEntityTooLarge:
		return verdictOfCode["EntityTooLarge"]
	case http.StatusInsufficientStorage:
		return full
	case http.StatusMovedPermanently, http.StatusFound, http.StatusPermanentRedirect:
		return wrongRegion
	case http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusNotFound, http.StatusConflict, http.StatusNotImplemented:
		return verdict{ErrInvalid, "check that the endpoint has the scheme and the port of an S3 API"}
	}
	return unavailable
}

// classify turns the error of an attempt into a failure. skew is the store's clock minus ours.
func (s *S3) classify(err error, skew time.Duration) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	answer, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok {
		return s.classifyNetworkError(err)
	}
	v, known := verdictOfCode[answer.Code]
	if !known {
		v = verdictOfStatus(answer.StatusCode)
	}
	cause := s.quote(answer.Code + ": " + answer.Message)
	if answer.StatusCode == http.StatusNotImplemented {
		answer.Code = "NotImplemented"
	} else if strings.Contains(answer.Code, " ") { // the status line of an answer that is not XML
		answer.Code = ""
	}
	switch {
	case errors.Is(v.class, ErrClockSkew), errors.Is(v.class, ErrDenied) && skew.Abs() > maxClockSkew:
		v, cause = wrongClock, fmt.Sprintf("by %v", skew.Abs().Round(time.Second))
	case v == wrongRegion && answer.Region != "":
		v.next = fmt.Sprintf("set the region to %q, and use that region's endpoint", s.quote(answer.Region))
	}
	return &failure{v.class, answer.Code, cause, v.next}
}

func (s *S3) classifyNetworkError(err error) *failure {
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	v := unavailable
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		v = verdict{ErrInvalid, "set the CA of the store's certificate, and use a host name that the certificate has"}
	} else if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
		v.next = "check the endpoint's host name"
	} else if errors.Is(err, http.ErrSchemeMismatch) {
		v = verdict{ErrInvalid, "the store has no TLS: begin the endpoint with http://"}
	} else if errors.Is(err, errNotS3) {
		v = notS3
	}
	return &failure{class: v.class, cause: s.quote(err.Error()), next: v.next}
}

// quote makes a text of the store safe for logs and conditions.
func (s *S3) quote(text string) string {
	text = strings.Join(strings.Fields(s.config.Credentials.hideIn(text)), " ")
	return fmt.Sprintf("%.300s", strings.Map(func(r rune) rune { return max(r, ' ') }, strings.ToValidUTF8(text, "?")))
}
