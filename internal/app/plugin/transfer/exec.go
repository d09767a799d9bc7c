package transfer

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/streaming/pkg/httpstream"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/internal/backup/sparse"
)

// NewExec runs commands as kubectl exec does: over a WebSocket, or SPDY where that is refused.
func NewExec(cfg *rest.Config) Exec {
	return func(ctx context.Context, pod *corev1.Pod, command []string, in io.Reader, out io.Writer) error {
		server, _, err := rest.DefaultServerUrlFor(cfg)
		if err != nil {
			return err
		}
		address := server.JoinPath("api/v1/namespaces", pod.Namespace, "pods", pod.Name, "exec")
		address.Path = "/" + strings.TrimPrefix(address.Path, "/")
		address.RawQuery = url.Values{"container": {containerName}, "command": command, "stdin": {"true"}, "stdout": {"true"}, "stderr": {"true"}}.Encode()
		executor, err := newExecutor(cfg, address)
		if err != nil {
			return err
		}
		complaints := new(boundedText)
		if err := executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdin: in, Stdout: out, Stderr: complaints}); err != nil {
			return fmt.Errorf("pod %s: %w", pod.Name, withComplaints(err, complaints.String()))
		}
		return nil
	}
}

func withComplaints(err error, complaints string) error {
	if complaints == "" {
		return err
	}
	return fmt.Errorf("%s (%w)", complaints, err)
}

func newExecutor(cfg *rest.Config, address *url.URL) (remotecommand.Executor, error) {
	socket, err := remotecommand.NewWebSocketExecutor(cfg, http.MethodGet, address.String())
	if err != nil {
		return nil, err
	}
	spdy, err := remotecommand.NewSPDYExecutor(cfg, http.MethodPost, address)
	if err != nil {
		return nil, err
	}
	return remotecommand.NewFallbackExecutor(socket, spdy, func(err error) bool { return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err) })
}

// boundedText keeps the start of what a pod prints. An executor that is cancelled may still write.
type boundedText struct {
	mu   sync.Mutex
	text []byte
}

func (b *boundedText) Write(p []byte) (int, error) {
	const most = 2 << 10
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text = append(b.text, p[:min(len(p), most-len(b.text))]...)
	return len(p), nil
}

func (b *boundedText) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.TrimSpace(string(b.text))
}

func mergePatch(content map[string]any) client.Patch {
	text, _ := json.Marshal(content) // plain data
	return client.RawPatch(types.MergePatchType, text)
}

// progress prints how far a transfer has come, every few seconds.
type progress struct {
	to      io.Writer
	size    int64
	printed time.Time
}

func (p *progress) reach(verb string, off int64) {
	if time.Since(p.printed) >= 10*time.Second {
		p.printed = time.Now()
		fmt.Fprintf(p.to, "%s: %d%% of %s\n", verb, off*100/p.size, formatSize(p.size))
	}
}

type watchedSource struct {
	sparse.Source
	*progress
}

func (w watchedSource) ReadAt(p []byte, off int64) (int, error) {
	w.reach("Copying", off)
	return w.Source.ReadAt(p, off)
}

type watchedDestination struct {
	sparse.Destination
	*progress
}

func (w watchedDestination) WriteAt(p []byte, off int64) (int, error) {
	w.reach("Copying", off)
	return w.Destination.WriteAt(p, off)
}

func (w watchedDestination) ReadAt(p []byte, off int64) (int, error) {
	w.reach("Checking", off)
	return w.Destination.ReadAt(p, off)
}

func formatSize(bytes int64) string {
	if bytes >= 1<<30 {
		return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
	}
	return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
}
