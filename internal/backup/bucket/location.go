package bucket

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// Location is the place of a bucket in its clean form.
type Location struct {
	Scheme string // http or https
	Host   string // with the port, unless that is the scheme's own
	Bucket string
	Prefix string // without a slash at either end
	Region string // empty if the store has to tell it
}

// String returns a URL that is valid as [Config.Endpoint].
func (l Location) String() string { return l.Scheme + "://" + path.Join(l.Host, l.Bucket, l.Prefix) }

const endpointForm = "write a host such as s3.eu-west-1.amazonaws.com, or a URL such as http://s3.example:9000"

var (
	hostPattern   = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_.-]{0,251}[a-z0-9_])?$`)
	regionPattern = regexp.MustCompile(`^[\w.-]{1,64}$`)
	// The consoles of these clouds show URLs that begin with the bucket's name.
	bucketInHost = regexp.MustCompile(`^(.+)\.(s3(?:[.-][a-z0-9-]+){0,2}\.(?:amazonaws\.com(?:\.cn)?|backblazeb2\.com|wasabisys\.com|scw\.cloud)|` +
		`[a-z0-9]+\.digitaloceanspaces\.com|storage\.googleapis\.com)$`)
)

// Location checks endpoint, bucket, prefix and region. It does not use the network.
func (c Config) Location() (Location, error) {
	l, inEndpoint, err := parseEndpoint(trimPasted(c.Endpoint))
	if err != nil {
		return Location{}, err
	}
	inBucket, err := parseBucket(trimPasted(c.Bucket))
	if err != nil {
		return Location{}, err
	}
	place, err := mergePlaces(inEndpoint, inBucket, place{prefix: joinNames(trimPasted(c.Prefix))})
	if err != nil {
		return Location{}, err
	}
	l.Bucket, l.Prefix, l.Region = place.bucket, place.prefix, trimPasted(c.Region)
	if s3utils.IsAmazonEndpoint(url.URL{Host: l.Host}) {
		l.Region = strings.ToLower(l.Region) // other stores may have capitals in theirs
	}
	if err := l.check(); err != nil {
		return Location{}, err
	}
	return l, nil
}

func (l Location) check() error {
	switch {
	case l.Bucket == "":
		return fmt.Errorf("%w: the bucket's name is missing", ErrInvalid)
	case s3utils.CheckValidBucketNameStrict(l.Bucket) != nil:
		return fmt.Errorf("%w: bucket %.80q: a name has 3 to 63 lower-case letters, digits, dots and hyphens", ErrInvalid, l.Bucket)
	case l.Prefix != "" && CheckKey(l.Prefix) != nil:
		return fmt.Errorf("%w: prefix %.80q: write directories such as backups/prod, with up to %d letters, digits and characters of _.=+-",
			ErrInvalid, l.Prefix, maxKeyLength)
	case l.Region != "" && !regionPattern.MatchString(l.Region):
		return fmt.Errorf("%w: region %.80q: write its code, such as eu-west-1", ErrInvalid, l.Region)
	}
	return nil
}

// place is a bucket and a prefix, as one setting names them.
type place struct{ bucket, prefix string }

func splitPlace(text string) place {
	bucket, prefix, _ := strings.Cut(joinNames(text), "/")
	return place{bucket, prefix}
}

// joinNames leaves one slash between names, and none around them.
func joinNames(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == '/' }), "/")
}

func mergePlaces(places ...place) (merged place, err error) {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	for _, p := range places {
		if differ(merged.bucket, p.bucket) {
			return place{}, fmt.Errorf("%w: the endpoint names the bucket %.80q, but the bucket is %.80q; remove one of them", ErrInvalid, merged.bucket, p.bucket)
		}
		if differ(merged.prefix, p.prefix) {
			return place{}, fmt.Errorf("%w: there are two prefixes, %.80q and %.80q; write only one", ErrInvalid, merged.prefix, p.prefix)
		}
		merged = place{cmp.Or(merged.bucket, p.bucket), cmp.Or(merged.prefix, p.prefix)}
	}
	return merged, nil
}

func parseBucket(text string) (place, error) {
	if scheme, rest, ok := strings.Cut(text, "://"); ok {
		if !strings.EqualFold(scheme, "s3") {
			return place{}, fmt.Errorf("%w: the bucket is a URL; put that into the endpoint, or write a name or s3://name/prefix", ErrInvalid)
		}
		text = rest
	}
	p := splitPlace(strings.TrimPrefix(text, "arn:aws:s3:::"))
	if strings.ContainsAny(p.bucket, ":@") {
		return place{}, fmt.Errorf("%w: the bucket's name has a colon or an @; a server belongs into the endpoint, and credentials into the Secret", ErrInvalid)
	}
	return p, nil
}

// parseEndpoint does not quote a text that may hold credentials.
func parseEndpoint(text string) (Location, place, error) {
	if text == "" {
		return Location{}, place{}, fmt.Errorf("%w: the endpoint is missing; %s", ErrInvalid, endpointForm)
	}
	if strings.ContainsAny(text, "@?#") {
		return Location{}, place{}, fmt.Errorf("%w: the endpoint has a user, a query or a fragment; credentials belong into the Secret; %s", ErrInvalid, endpointForm)
	}
	full := text
	if !strings.Contains(text, "://") {
		full = "https://" + text
	}
	u, err := url.Parse(full)
	if err == nil && u.Scheme == "s3" {
		return Location{}, place{}, fmt.Errorf("%w: endpoint %.80q names no server; make it the bucket, and as endpoint %s", ErrInvalid, text, endpointForm)
	}
	if err != nil || !isWebServer(u) {
		return Location{}, place{}, fmt.Errorf("%w: endpoint %.80q: %s", ErrInvalid, text, endpointForm)
	}
	host, names := cleanHost(u), u.Path
	if match := bucketInHost.FindStringSubmatch(host); match != nil && !strings.Contains(host, ".vpce.") {
		host, names = match[2], match[1]+"/"+names
	}
	return Location{Scheme: u.Scheme, Host: host}, splitPlace(names), nil
}

func isWebServer(u *url.URL) bool {
	if u.Scheme != "http" && u.Scheme != "https" || strings.HasSuffix(u.Host, ":") {
		return false
	}
	if port, err := strconv.ParseUint(cmp.Or(u.Port(), "1"), 10, 16); err != nil || port == 0 {
		return false
	}
	if strings.Contains(u.Hostname(), ":") {
		return strings.HasPrefix(u.Host, "[") && net.ParseIP(u.Hostname()) != nil
	}
	return hostPattern.MatchString(strings.TrimSuffix(strings.ToLower(u.Hostname()), "."))
}

func cleanHost(u *url.URL) string {
	ownPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	host := strings.TrimSuffix(strings.ToLower(u.Host), ownPort)
	return strings.TrimSuffix(strings.Replace(host, ".:", ":", 1), ".")
}
