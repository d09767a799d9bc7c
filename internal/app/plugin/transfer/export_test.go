package transfer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/internal/app/moverd/disk"
	"github.com/cask-storage/cask/internal/backup/sparse"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cutWriter fails after some bytes.
type cutWriter struct {
	io.Writer
	left int
}

func (c *cutWriter) Write(p []byte) (int, error) {
	n, err := c.Writer.Write(p[:min(len(p), c.left)])
	if c.left -= n; n < len(p) {
		return n, io.ErrShortWrite
	}
	return n, err
}

func TestReceive(t *testing.T) {
	content, device := append(make([]byte, 3*mib), bytes.Repeat([]byte("data"), mib/4)...), filepath.Join(t.TempDir(), "device")
	must(t, os.WriteFile(device, content, 0o600))
	for limit, want := range map[int]error{2 * mib: nil, mib: sparse.ErrCut, 0: sparse.ErrCut} {
		j := &job{Cluster: &Cluster{Progress: io.Discard, Exec: func(ctx context.Context, _ *corev1.Pod, command []string, in io.Reader, out io.Writer) error {
			_ = disk.Run(ctx, []string{command[2], device, command[4]}, in, &cutWriter{out, limit}) // a broken connection can look like success
			return nil
		}}}
		file, err := createTemporary(filepath.Join(t.TempDir(), "image"), int64(len(content)))
		must(t, err)
		_, err = j.receive(t.Context(), file)
		must(t, file.Close())
		if got, _ := os.ReadFile(file.Name()); !errors.Is(err, want) || err == nil && !bytes.Equal(got, content) {
			t.Errorf("with %d bytes of the stream: %v, want %v", limit, err, want)
		}
	}
}

func TestNoFileIsReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "image")
	file, err := createTemporary(path, mib)
	must(t, err)
	must(t, errors.Join(file.Close(), os.WriteFile(path, []byte("other"), 0o600)))
	_, errCreate := createTemporary(path, mib)
	errPublish := publish(file.Name(), path)
	if got, _ := os.ReadFile(path); errCreate == nil || errPublish == nil || string(got) != "other" {
		t.Errorf("%v, %v; the file has %d bytes", errCreate, errPublish, len(got))
	}
	must(t, errors.Join(os.Remove(path), publish(file.Name(), path)))
	if left, _ := filepath.Glob(path + "*"); len(left) != 1 || left[0] != path {
		t.Errorf("the directory has %v", left)
	}
}

// TestVolumeThatBecomesFree: the claim is bound to it after the check for free volumes.
func TestVolumeThatBecomesFree(t *testing.T) {
	other := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "other"}, Spec: corev1.PersistentVolumeSpec{PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimDelete}}
	j := &job{object: &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "job"}},
		Cluster: &Cluster{Client: fake.NewClientBuilder().WithObjects(other).Build(), Progress: io.Discard, Patience: time.Second}}
	claim := j.buildClaim("cask", mib, corev1.ReadWriteOnce)
	claim.Spec.VolumeName = other.Name
	bound, err := j.startPod(t.Context(), claim)
	if err == nil || !strings.Contains(err.Error(), "existing PersistentVolume other") || bound.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimRetain {
		t.Errorf("%v; its reclaim policy is %s", err, bound.Spec.PersistentVolumeReclaimPolicy)
	}
}

// TestExecAddress: some API servers are behind a path, and a refused WebSocket is tried as SPDY.
func TestExecAddress(t *testing.T) {
	for _, prefix := range []string{"", "/clusters/a"} {
		requests := make(chan string, 10)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests <- r.Method + " " + r.RequestURI
			http.Error(w, "not allowed", http.StatusForbidden)
		}))
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "p"}}
		err := NewExec(&rest.Config{Host: server.URL + prefix})(t.Context(), pod, []string{"a", "b"}, strings.NewReader(""), io.Discard)
		server.Close()
		if err == nil || len(requests) != 2 {
			t.Fatalf("%v after %d requests", err, len(requests))
		}
		for _, method := range []string{"GET ", "POST "} {
			if got, want := <-requests, method+prefix+"/api/v1/namespaces/ns/pods/p/exec?command=a&command=b&container=mover&stderr=true&stdin=true&stdout=true"; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	}
}
