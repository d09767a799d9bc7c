package s3test

import (
	"bytes"
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/cask-storage/cask/internal/backup/bucket"
)

// Request is what a proxy knows when it chooses a fault.
type Request struct {
	Method      string
	Key         string // without the prefix; empty for a request about the bucket, such as a list
	Query       url.Values
	Conditional bool // it has If-None-Match
}

// Fault is what a proxy does with a request.
type Fault int

// The values of Fault.
const (
	Pass             Fault = iota
	Cut                    // the connection ends, and the server gets nothing
	CutUpload              // the server gets half of the body
	CorruptUpload          // the server gets a body with one wrong bit
	LoseAnswer             // the server does it, and then the connection ends
	SendTwice              // the server does it twice, and the client gets the second answer
	Delay                  // the connection ends, and the server gets the request at the next [Proxy.Deliver]
	Truncate               // the connection ends after half of the answer
	TruncateCleanly        // half of the answer, as a complete response without a length
	Hang                   // no answer until the client gives up
	Stall                  // half of the answer, and then nothing
	Busy                   // 503 SlowDown
	Full                   // 507, or what a store with a quota answers
	Deny                   // 403 AccessDenied
	NoBackend              // the 404 page of an ingress whose service is gone
	WebPage                // 200 with HTML, as from the port of a store's console
	IgnoreRange            // the server gets no Range
	IgnoreConditions       // the server gets no If-None-Match
	RefuseConditions       // 501 NotImplemented for a request with If-None-Match
)

// Proxy stands between a client and a server, and speaks HTTPS to the client.
type Proxy struct {
	// Config is that of the bucket, through the proxy.
	Config bucket.Config

	upstream  string
	transport *http.Transport

	mu      sync.Mutex
	faults  func(Request) Fault
	delayed []*http.Request
}

// NewProxy runs a proxy for a bucket of [Server.NewBucket] until the test ends.
func NewProxy(t testing.TB, config bucket.Config) *Proxy {
	p := &Proxy{Config: config, upstream: strings.TrimPrefix(config.Endpoint, "http://"), transport: &http.Transport{DisableCompression: true}}
	server := httptest.NewUnstartedServer(http.HandlerFunc(p.serve))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
		p.transport.CloseIdleConnections()
	})
	p.Config.Endpoint = server.URL
	p.Config.CA = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return p
}

// SetFaults installs a function that is asked for each request; nil removes it. It may block, which delays the
// request, and is called concurrently.
func (p *Proxy) SetFaults(faults func(Request) Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults = faults
}

// Always gives every request that fault.
func Always(fault Fault) func(Request) Fault { return func(Request) Fault { return fault } }

// Deliver sends the delayed requests to the server, in their order.
func (p *Proxy) Deliver(t testing.TB) {
	t.Helper()
	p.mu.Lock()
	delayed := p.delayed
	p.delayed = nil
	p.mu.Unlock()
	for _, request := range delayed {
		if _, err := p.send(request); err != nil {
			t.Errorf("deliver %s %s: %v", request.Method, request.URL.Path, err)
		}
	}
}

func (p *Proxy) chooseFault(r *http.Request) Fault {
	p.mu.Lock()
	faults := p.faults
	p.mu.Unlock()
	if faults == nil {
		return Pass
	}
	key := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/"+p.Config.Bucket+"/"), p.Config.Prefix+"/")
	return faults(Request{Method: r.Method, Key: key, Query: r.URL.Query(), Conditional: r.Header.Get("If-None-Match") != ""})
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	fault := p.chooseFault(r)
	if refuse(w, r, fault) {
		return
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		cutConnection()
	}
	switch fault {
	case Hang:
		<-r.Context().Done()
		cutConnection()
	case Delay:
		p.mu.Lock()
		p.delayed = append(p.delayed, p.newRequest(r, body, fault))
		p.mu.Unlock()
		cutConnection()
	case SendTwice:
		_, _ = p.send(p.newRequest(r, body, fault)) // only the second answer counts
	}
	got, err := p.send(p.newRequest(r, body, fault))
	if err != nil || fault == LoseAnswer {
		cutConnection()
	}
	got.write(r.Context(), w, fault)
}

func cutConnection() { panic(http.ErrAbortHandler) }

// refuse answers in place of the server, before it has read the body, if the fault is of that kind.
func refuse(w http.ResponseWriter, r *http.Request, fault Fault) bool {
	fail := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>from the proxy</Message></Error>", code)
	}
	switch {
	case fault == Cut:
		cutConnection()
	case fault == Busy:
		fail(http.StatusServiceUnavailable, "SlowDown")
	case fault == Full && r.Method == http.MethodPut:
		fail(http.StatusInsufficientStorage, "InsufficientStorage")
	case fault == Deny:
		fail(http.StatusForbidden, "AccessDenied")
	case fault == RefuseConditions && r.Header.Get("If-None-Match") != "":
		fail(http.StatusNotImplemented, "NotImplemented")
	case fault == NoBackend:
		http.NotFound(w, r)
	case fault == WebPage:
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		fmt.Fprint(w, "<html><body>Log in</body></html>")
	default:
		return false
	}
	return true
}

// newRequest keeps the Host header, which is signed.
func (p *Proxy) newRequest(r *http.Request, body []byte, fault Fault) *http.Request {
	out := r.Clone(context.WithoutCancel(r.Context()))
	out.RequestURI, out.URL.Scheme, out.URL.Host = "", "http", p.upstream
	out.Header.Del("Expect")
	out.Body = http.NoBody
	if len(body) > 0 {
		switch fault {
		case CutUpload:
			body = body[:len(body)/2]
		case CorruptUpload:
			body[len(body)/2] ^= 1
		}
		out.Body = io.NopCloser(bytes.NewReader(body))
	}
	if header := map[Fault]string{IgnoreRange: "Range", IgnoreConditions: "If-None-Match"}[fault]; out.Header.Get(header) != "" {
		out.Header.Del(header)
		keys := p.Config.Credentials
		out = signer.SignV4(*out, keys.AccessKeyID, keys.SecretAccessKey, "", Region)
	}
	return out
}

type answer struct {
	status int
	header http.Header
	body   []byte
}

func (p *Proxy) send(request *http.Request) (answer, error) {
	response, err := p.transport.RoundTrip(request)
	if err != nil {
		return answer{}, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return answer{response.StatusCode, response.Header, body}, err
}

func (a answer) write(ctx context.Context, w http.ResponseWriter, fault Fault) {
	maps.Copy(w.Header(), a.header)
	if fault != Truncate && fault != TruncateCleanly && fault != Stall {
		w.WriteHeader(a.status)
		_, _ = w.Write(a.body) // the client may have gone
		return
	}
	if fault == TruncateCleanly {
		w.Header().Del("Content-Length")
	}
	w.WriteHeader(a.status)
	_, _ = w.Write(a.body[:len(a.body)/2])
	_ = http.NewResponseController(w).Flush()
	if fault == Stall {
		<-ctx.Done()
	}
	if fault != TruncateCleanly {
		cutConnection()
	}
}
