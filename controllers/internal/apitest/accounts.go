package apitest

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httputil"
	"testing"

	"k8s.io/client-go/rest"
)

// InPod adds to an impersonating configuration what the token of a pod on a node says.
func InPod(cfg *rest.Config, pod, node string) *rest.Config {
	cfg = rest.CopyConfig(cfg)
	cfg.Impersonate.Extra = map[string][]string{"authentication.kubernetes.io/pod-name": {pod}, "authentication.kubernetes.io/node-name": {node}}
	return cfg
}

// ForbidDenials fails the test when one of Cask's admission policies refuses a write of a client
// that is made from cfg afterwards. The API server's metric would not say which write it was, and
// also counts requests that their clients have canceled.
func ForbidDenials(t *testing.T, cfg *rest.Config) {
	t.Helper()
	cfg.Wrap(func(next http.RoundTripper) http.RoundTripper { return denialCheck{t, next} })
}

type denialCheck struct {
	t    *testing.T
	next http.RoundTripper
}

func (d denialCheck) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := d.next.RoundTrip(r)
	if err != nil || answer.StatusCode != http.StatusForbidden && answer.StatusCode != http.StatusUnprocessableEntity {
		return answer, err
	}
	text, err := httputil.DumpResponse(answer, true) // keeps the body readable
	if err != nil {
		return nil, errors.Join(err, answer.Body.Close())
	}
	if bytes.Contains(text, []byte("ValidatingAdmissionPolicy 'cask-confine-")) {
		d.t.Errorf("%s %s: %s", r.Method, r.URL.Path, text)
	}
	return answer, nil
}
