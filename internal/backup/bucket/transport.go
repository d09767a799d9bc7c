package bucket

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	maxDocumentSize = 16 << 20  // a list or an error
	maxRequests     = 10_000    // of one attempt to list
	maxBurst        = 256 << 10 // of the bandwidth limit
	// A larger upload first asks whether the store takes it. Else a refusal could look like a broken connection.
	minAskFirstSize = 1 << 20
)

var (
	errStalled = errors.New("no data moved for too long")
	errNotS3   = errors.New("the answer is not that of an S3 server")
	errPageEnd = errors.New("the page is complete")
)

// exchange is one attempt. It tells the transport what the S3 client cannot, and the other way round.
type exchange struct {
	cancel  context.CancelCauseFunc
	stall   time.Duration
	timer   *time.Timer // cancels a stalled attempt
	limiter *rate.Limiter

	wantsObject bool        // else the body of an answer is an XML document
	hasEnough   func() bool // of a list: it needs no further request
	requests    int
	serverTime  time.Time
}

type exchangeKey struct{}

// transport watches and paces the requests of an exchange, and refuses answers that the S3 client would misread.
type transport struct{ *http.Transport }

func newTransport(ca []byte) (transport, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if len(bytes.TrimSpace(ca)) > 0 {
		var err error
		if config.RootCAs, err = x509.SystemCertPool(); err != nil {
			config.RootCAs = x509.NewCertPool()
		}
		if !config.RootCAs.AppendCertsFromPEM(trimLines(ca)) {
			return transport{}, fmt.Errorf("%w: the CA has no certificate; it must be PEM, from -----BEGIN CERTIFICATE-----", ErrInvalid)
		}
	}
	// HTTP/1.1 only: a cancelled attempt then closes its connection, and the next one gets a new one.
	return transport{&http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableCompression: true,
		MaxIdleConnsPerHost: 32, IdleConnTimeout: 30 * time.Second, ExpectContinueTimeout: time.Second, TLSHandshakeTimeout: defaultStallTimeout,
	}}, nil
}

// trimLines removes the indentation that a certificate gets in YAML.
func trimLines(text []byte) (trimmed []byte) {
	for line := range bytes.Lines(text) {
		trimmed = append(append(trimmed, trimPasted(string(line))...), '\n')
	}
	return trimmed
}

func newLimiter(bytesPerSecond int64) *rate.Limiter {
	if bytesPerSecond == 0 {
		return nil
	}
	return rate.NewLimiter(rate.Limit(bytesPerSecond), int(min(max(bytesPerSecond/10, 1), maxBurst)))
}

func (t transport) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx := request.Context()
	x := ctx.Value(exchangeKey{}).(*exchange)
	if x.hasEnough != nil && x.hasEnough() {
		x.cancel(errPageEnd)
		return nil, errPageEnd
	}
	if x.requests++; x.requests > maxRequests {
		return nil, errors.New("its list does not end")
	}
	request = request.Clone(ctx)
	if request.Body != nil {
		request.Body = &pacedBody{ctx, request.Body, x}
	}
	if request.ContentLength >= minAskFirstSize {
		request.Header.Set("Expect", "100-continue")
	}
	response, err := t.Transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	x.timer.Reset(x.stall)
	x.serverTime, _ = http.ParseTime(response.Header.Get("Date")) // zero if there is none
	response.Body = &pacedBody{ctx, response.Body, x}
	if isObject := x.wantsObject && response.StatusCode < http.StatusMultipleChoices; isObject || request.Method == http.MethodHead {
		return response, nil
	}
	if err := checkDocument(request, response); err != nil {
		return nil, err
	}
	if request.Body != nil && response.StatusCode >= http.StatusMultipleChoices {
		t.CloseIdleConnections() // a store that has not read the body may take it for the next request
	}
	return response, nil
}

// checkDocument reads the body into memory. The S3 client takes any 404 for a missing object, and any web page for an
// empty list.
func checkDocument(request *http.Request, response *http.Response) error {
	body, err := io.ReadAll(io.LimitReader(response.Body, maxDocumentSize))
	_ = response.Body.Close()
	if err != nil {
		return err
	}
	root := findRoot(body)
	if root == "ObjectLockRetention" || root == "ObjectLockLegalHold" { // of versitygw; the client knows only Amazon's names
		body = bytes.ReplaceAll(body, []byte(root), []byte(strings.TrimPrefix(root, "ObjectLock")))
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	valid := true
	switch {
	case response.StatusCode == http.StatusNotFound:
		valid = root == "Error"
	case response.StatusCode >= http.StatusMultipleChoices: // a proxy's own page will do, but not half of a document
		valid = root != "" || !bytes.HasPrefix(body, []byte("<?xml")) && !bytes.HasPrefix(body, []byte("<Error"))
	case request.URL.Query().Has("prefix"):
		valid = strings.HasPrefix(root, "List")
	case request.Method == http.MethodGet || len(bytes.TrimSpace(body)) > 0:
		valid = root != "" && root != "Error" && !strings.EqualFold(root, "html")
	}
	if !valid {
		return fmt.Errorf("%w (%s)", errNotS3, response.Status)
	}
	return nil
}

// findRoot returns the name of a document's root element, or "" if it is not complete XML.
func findRoot(body []byte) string {
	var document struct{ XMLName xml.Name }
	if xml.Unmarshal(body, &document) != nil {
		return ""
	}
	return document.XMLName.Local
}

// pacedBody keeps to the bandwidth limit, and restarts the stall timer whenever bytes move.
type pacedBody struct {
	ctx context.Context
	io.ReadCloser
	x *exchange
}

func (b *pacedBody) Read(p []byte) (int, error) {
	limiter := b.x.limiter
	if limiter != nil {
		p = p[:min(len(p), limiter.Burst())]
	}
	n, err := b.ReadCloser.Read(p)
	if n == 0 {
		return 0, err
	}
	if limiter != nil {
		b.x.timer.Stop()
		if err := pause(b.ctx, limiter.ReserveN(time.Now(), n).Delay()); err != nil {
			return 0, err
		}
	}
	b.x.timer.Reset(b.x.stall)
	return n, err
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err()
}

// upload lends data to net/http, which may go on reading after an early answer.
type upload struct {
	mu   sync.Mutex
	data *bytes.Reader
}

func (u *upload) Read(p []byte) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.data.Read(p)
}

func (u *upload) takeBack() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.data.Reset(nil)
}
