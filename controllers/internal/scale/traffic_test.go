package scale

import (
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/rest"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// startProxy returns the kubeconfig of a proxy that has the rights of one of Cask's service
// accounts, and counts its requests.
func (c *cluster) startProxy(account string) string {
	cfg := rest.CopyConfig(c.admin)
	cfg.DisableCompression = true
	cfg.Impersonate = rest.ImpersonationConfig{
		UserName: "system:serviceaccount:" + v1alpha1.Namespace + ":" + account,
		Groups:   []string{"system:serviceaccounts", "system:authenticated"},
	}
	transport, err := rest.TransportFor(cfg)
	c.must(err)
	apiServer, err := url.Parse(cfg.Host)
	c.must(err)
	proxy := httptest.NewUnstartedServer(&httputil.ReverseProxy{
		Transport: counter{&c.traffic, account, transport},
		ErrorLog:  log.New(io.Discard, "", 0), // programs are killed during their requests
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(apiServer)
			r.Out.Header.Del("Accept-Encoding")
		},
	})
	proxy.EnableHTTP2 = true
	proxy.StartTLS()
	c.Cleanup(proxy.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw})
	return c.writeKubeconfig(&rest.Config{Host: proxy.URL, TLSClientConfig: rest.TLSClientConfig{CAData: ca}})
}

// traffic counts requests other than watches.
type traffic struct {
	mu   sync.Mutex
	sum  cost
	last time.Time // of the last write
}

// cost is the traffic of some time.
type cost struct {
	requests map[string]int // by account, method and kind of object
	total    int
	writes   int
	bytes    int // of the answers
}

// take returns the cost since the last call.
func (t *traffic) take() cost {
	t.mu.Lock()
	defer t.mu.Unlock()
	sum := t.sum
	t.sum = cost{}
	return sum
}

// silence is the time since the last write. Reads never end: see recheckSecrets in package volume.
func (t *traffic) silence() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.last)
}

type counter struct {
	*traffic
	account string
	next    http.RoundTripper
}

func (c counter) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := c.next.RoundTrip(r)
	if err != nil || r.URL.Query().Has("watch") {
		return answer, err
	}
	answer.Body = countedBody{answer.Body, c.traffic}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sum.requests == nil {
		c.sum.requests = map[string]int{}
	}
	c.sum.requests[strings.TrimPrefix(c.account, "cask-")+" "+describeRequest(r)]++
	c.sum.total++
	if r.Method != http.MethodGet {
		c.last = time.Now()
		c.sum.writes++
	}
	return answer, nil
}

// describeRequest returns "GET pods" for /api/v1/namespaces/shop/pods/app, and "LIST pods" without the name.
func describeRequest(r *http.Request) string {
	parts := strings.Split(r.URL.Path, "/")
	at := 3
	if parts[1] == "apis" {
		at++
	}
	if len(parts) > at+2 && parts[at] == "namespaces" {
		at += 2
	}
	if len(parts) <= at {
		return "discovery"
	}
	if len(parts) == at+1 && r.Method == http.MethodGet {
		return "LIST " + parts[at]
	}
	return r.Method + " " + parts[at]
}

type countedBody struct {
	io.ReadCloser
	to *traffic
}

func (b countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.to.mu.Lock()
	defer b.to.mu.Unlock()
	b.to.sum.bytes += n
	return n, err
}

// count returns the requests of one kind since the last take.
func (t *traffic) count(request string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sum.requests[request]
}
