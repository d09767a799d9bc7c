package targetd

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"filippo.io/age"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/moverd"
	"github.com/cask-storage/cask/internal/app/moverd/task"
	"github.com/cask-storage/cask/internal/app/targetd/frontend"
	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/target"
)

// restoreRig has a series on a real S3 server, and restores its points with the real mover and
// target. It plays the operator, the kubelet and the Volume object.
type restoreRig struct {
	*testing.T
	bucket   bucket.Bucket
	series   *series.Series
	proxy    *s3test.Proxy // between mover and server
	identity *age.X25519Identity
	secrets  string // of the mover
	keys     string // of the target
	address  string // of the mover

	mu       sync.Mutex
	settings target.Settings
	changed  chan struct{}
	health   *target.SourceHealth // nil: none is reported yet
	content  atomic.Pointer[copied]
	copied   atomic.Bool
}

func (r *restoreRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func newRestoreRig(t *testing.T, server *s3test.Server) *restoreRig {
	config, l := server.NewBucket(t, s3test.BucketOptions{}), listenLocal(t)
	r := &restoreRig{T: t, bucket: s3test.Open(t, config), proxy: s3test.NewProxy(t, config),
		secrets: t.TempDir(), keys: t.TempDir(), address: l.Addr().String(), changed: make(chan struct{})}
	r.must(l.Close())
	var err error
	r.identity, err = age.GenerateX25519Identity()
	r.must(err)
	keys, err := series.ParseKeys(series.KeyText{Recipients: []string{r.identity.Recipient().String()}, Cluster: peer.NewKey()}) // of a cluster that is lost
	r.must(err)
	r.series, err = series.New(r.bucket, "old", series.Options{Keys: keys})
	r.must(err)
	own, err := peer.MoverKey([]byte(peer.NewKey()))
	r.must(err)
	shared, err := peer.SnapshotKey([]byte(own))
	r.must(err)
	r.must(os.WriteFile(filepath.Join(r.keys, peer.SourceFile), []byte(shared), 0o600))
	r.mount(mover.PeersDir, peer.KeyFile, own)
	r.mount(mover.CredentialsDir, v1alpha1.KeyAccessKeyID, config.Credentials.AccessKeyID)
	r.mount(mover.CredentialsDir, v1alpha1.KeySecretAccessKey, config.Credentials.SecretAccessKey)
	r.mount(mover.CredentialsDir, v1alpha1.KeyCA, string(r.proxy.Config.CA))
	return r
}

// mount changes a file of the mover's Secrets.
func (r *restoreRig) mount(dir, name, text string) {
	path := filepath.Join(r.secrets, dir, name)
	r.must(os.MkdirAll(filepath.Dir(path), 0o700))
	r.must(os.WriteFile(filepath.Join(r.secrets, "next"), []byte(text), 0o600))
	r.must(os.Rename(filepath.Join(r.secrets, "next"), path))
}

func (r *restoreRig) mountKey(identity *age.X25519Identity) {
	r.mount(mover.IdentityDir, v1alpha1.KeyIdentity, identity.String()+"\r\n")
}

type bytesAt []byte

func (b bytesAt) ReadAt(_ context.Context, p []byte, off uint64) error {
	copy(p, b[off:])
	return nil
}

// backUp returns the keys of the parts that it has added.
func (r *restoreRig) backUp(point string, data []byte) (added []string) {
	before := r.parts()
	_, err := r.series.Write(r.Context(), series.Request{Name: point, Members: []series.Source{{Member: series.Member{Size: uint64(len(data))}, Data: bytesAt(data)}}})
	r.must(err)
	for key := range r.parts() {
		if !before[key] {
			added = append(added, key)
		}
	}
	return added
}

func (r *restoreRig) parts() map[string]bool {
	keys := map[string]bool{}
	for object, err := range bucket.All(r.Context(), r.bucket, "old/parts/") {
		r.must(err)
		keys[object.Key] = true
	}
	return keys
}

// background runs f until stop is called, or the test ends.
func (r *restoreRig) background(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(r.Context())
	var wg sync.WaitGroup
	wg.Go(func() { f(ctx) }) // ends with ctx
	stop = func() { cancel(); wg.Wait() }
	r.Cleanup(stop)
	return stop
}

func (r *restoreRig) startMover(point string, size int64) (stop func()) {
	text, err := json.Marshal(mover.Serve{Backup: "backup:vault/old/" + point, Size: size, Listen: r.address})
	r.must(err)
	c := r.proxy.Config
	store := mover.Store{Name: "vault", BackupStoreSpec: v1alpha1.BackupStoreSpec{Endpoint: c.Endpoint, Bucket: c.Bucket, Prefix: c.Prefix, Region: c.Region,
		Secret: "s3", IdentitySecret: "private", Recipients: []string{r.identity.Recipient().String()}}}
	return r.background(func(ctx context.Context) {
		input := task.Input{Store: store, Task: string(text), Secrets: r.secrets, Log: slog.New(slog.NewTextHandler(r.Output(), nil))}
		if report := moverd.Run(ctx, moverd.Config{Command: mover.CommandServe, Input: input}); report.Failed() {
			r.Errorf("the mover ends: %+v", report)
		}
	})
}

// newVolume returns a target that has not started yet.
func (r *restoreRig) newVolume(point string, size uint64) restartable {
	o, id := newTarget(r.T, frontend.NVMe), "backup:vault/old/"+point
	r.must(os.WriteFile(filepath.Join(r.keys, peer.KeyFile), []byte(peer.NewKey()), 0o600))
	r.settings = o.Settings
	r.settings.Source = target.Source{Volume: id, Backup: id, Address: r.address, Seq: mover.ServedSeq, Size: size}
	r.settings.Size = size + r.settings.Source.Head()
	o.Cluster, o.Keys = r, peer.Keys{Dir: r.keys}
	return o
}

// startTarget returns the device of hosts.
func (r *restoreRig) startTarget(o restartable) (d block.Device, stop func()) {
	r.content.Store(nil)
	stop = r.background(func(ctx context.Context) {
		if err := Run(ctx, o.Config); err != nil {
			r.Errorf("the target ends: %v", err)
		}
	})
	waittest.For(r, "the target has loaded its map", func() bool {
		served := r.content.Load()
		if served == nil {
			return false
		}
		_, known := served.left()
		return known
	})
	return r.content.Load().current(), stop
}

// awaitHealth waits for a report with this reason and these words.
func (r *restoreRig) awaitHealth(reason, words string) {
	r.Helper()
	var last *target.SourceHealth
	if !waittest.Until(func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		last = r.health
		return last != nil && last.Reason == reason && strings.Contains(last.Message, words)
	}) {
		r.Fatalf("the source is %+v, want %q with %q", last, reason, words)
	}
	r.Log(*last)
}

func (r *restoreRig) acceptLoss(bytes uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.settings.Source.AcceptLoss = bytes
	close(r.changed)
	r.changed = make(chan struct{})
}

func (*restoreRig) Admit(context.Context, string) error                       { return nil }
func (*restoreRig) Changed() <-chan struct{}                                  { return nil }
func (*restoreRig) Run(context.Context) error                                 { return nil }
func (*restoreRig) Settle(context.Context, func(context.Context) error) error { return nil }

func (r *restoreRig) Snapshots(_ context.Context, t target.Snapshotter) {
	r.content.Store(t.(pullable).content.(*copied))
}

func (r *restoreRig) First(context.Context) (target.Settings, error) {
	s, _, err := r.Settings()
	return s, err
}

func (r *restoreRig) Settings() (target.Settings, <-chan struct{}, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.settings, r.changed, nil
}

func (r *restoreRig) Copied(_ context.Context, remaining uint64) error {
	r.copied.Store(remaining == 0)
	return nil
}

func (r *restoreRig) ReportSource(_ context.Context, h target.SourceHealth) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.health = &h
	return nil
}
