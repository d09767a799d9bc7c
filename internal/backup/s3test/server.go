// Package s3test starts real S3 servers on loopback, and a proxy that fails on command. hack/tool.sh builds or
// downloads each server once. All methods are safe for concurrent use.
package s3test

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/sys/repotest"
	"github.com/cask-storage/cask/internal/sys/waittest"
)

// Kind is the program of a server.
type Kind string

// The values of Kind.
const (
	Versity Kind = "versitygw" // starts at once
	Seaweed Kind = "weed"      // SeaweedFS; takes seconds to start, and is skipped with -short
)

// Region is that of the servers. It is not the default, and a Config lacks it, so clients have to find it out.
const Region = "test-1"

const loopback = "127.0.0.1"

// Server is a running S3 server.
type Server struct {
	Kind Kind
	// Client has all rights. With it, a test does what Cask never does.
	Client *minio.Client

	address string
	keys    bucket.Credentials
}

// Each runs a subtest with each kind of server.
func Each(t *testing.T, test func(t *testing.T, server *Server)) {
	t.Helper()
	for _, kind := range []Kind{Versity, Seaweed} {
		t.Run(string(kind), func(t *testing.T) { test(t, Start(t, kind)) })
	}
}

// Start runs a server until the test ends.
func Start(t testing.TB, kind Kind) *Server {
	t.Helper()
	if kind == Seaweed && testing.Short() {
		t.Skip("long test: SeaweedFS")
	}
	program, dir, ports := findProgram(t, kind), t.TempDir(), findFreePorts(t, 8)
	s := &Server{
		Kind:    kind,
		address: net.JoinHostPort(loopback, ports[0]),
		keys:    bucket.Credentials{AccessKeyID: rand.Text()[:20], SecretAccessKey: rand.Text()},
	}
	var err error
	s.Client, err = minio.New(s.address, &minio.Options{
		Creds: credentials.NewStaticV4(s.keys.AccessKeyID, s.keys.SecretAccessKey, ""), Region: Region, MaxRetries: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	arguments := seaweedArguments(dir, ports)
	if kind == Versity {
		arguments = versityArguments(t, dir, s.address)
	}
	t.Cleanup(func() { removeSockets(ports) })
	s.run(t, exec.Command(program, arguments...), dir)
	waittest.NoError(t, func() error { return s.tryWrite(t) })
	return s
}

func versityArguments(t testing.TB, dir, address string) []string {
	buckets, versions := filepath.Join(dir, "buckets"), filepath.Join(dir, "versions")
	for _, path := range []string{buckets, versions} {
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return []string{"--port", address, "--region", Region, "--quiet", "--keep-alive", "posix", "--versioning-dir", versions, buckets}
}

func seaweedArguments(dir string, ports []string) []string {
	arguments := []string{
		"-logtostderr", "server", "-s3", "-dir=" + dir, "-ip=" + loopback, "-ip.bind=" + loopback,
		"-master.telemetry=false", "-master.peers=none", "-s3.port.iceberg=0", "-s3.iam=false",
		"-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock",
		"-volume.max=10000", "-master.volumeSizeLimitMB=1024", "-volume.minFreeSpace=100MiB",
	}
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		arguments = append(arguments, fmt.Sprintf("-%s.port=%s", part, ports[2*i]), fmt.Sprintf("-%s.port.grpc=%s", part, ports[2*i+1]))
	}
	return arguments
}

// removeSockets removes what SeaweedFS puts into /tmp whatever it is told.
func removeSockets(ports []string) {
	for _, port := range ports {
		sockets, _ := filepath.Glob("/tmp/seaweedfs-*-grpc-" + port + ".sock") // the pattern is valid
		for _, socket := range sockets {
			_ = os.Remove(socket)
		}
	}
}

// run starts the process with an environment of its own, so that it finds no settings or keys of the user.
func (s *Server) run(t testing.TB, cmd *exec.Cmd, dir string) {
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
	cmd.Env = []string{
		"HOME=" + dir, "TMPDIR=" + dir,
		"ROOT_ACCESS_KEY=" + s.keys.AccessKeyID, "ROOT_SECRET_KEY=" + s.keys.SecretAccessKey,
		"AWS_ACCESS_KEY_ID=" + s.keys.AccessKeyID, "AWS_SECRET_ACCESS_KEY=" + s.keys.SecretAccessKey,
		"WEED_MASTER_VOLUME_GROWTH_COPY_1=1", // each bucket would get seven volumes
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended by itself
		_ = cmd.Wait()
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("the log of %s ends with:\n%s", s.Kind, text[max(0, len(text)-2000):])
		}
	})
}

func (s *Server) tryWrite(t testing.TB) error {
	name := newBucketName()
	if err := s.Client.MakeBucket(t.Context(), name, minio.MakeBucketOptions{}); err != nil {
		return err
	}
	_, err := s.Client.PutObject(t.Context(), name, "ready", strings.NewReader("yes"), 3, minio.PutObjectOptions{})
	return err
}

// BucketOptions describe a new bucket.
type BucketOptions struct {
	Versioning bool
	Locking    bool // object lock, which includes versioning
}

// NewBucket creates an empty bucket. Its Config has a prefix, and retries without long pauses.
func (s *Server) NewBucket(t testing.TB, options BucketOptions) bucket.Config {
	t.Helper()
	name := newBucketName()
	err := s.Client.MakeBucket(t.Context(), name, minio.MakeBucketOptions{ObjectLocking: options.Locking})
	if err == nil && options.Versioning && !options.Locking {
		err = s.Client.EnableVersioning(t.Context(), name)
	}
	if err != nil {
		t.Fatalf("create a bucket on %s: %v", s.Kind, err)
	}
	return bucket.Config{Endpoint: "http://" + s.address, Bucket: name, Prefix: "cask", Credentials: s.keys, RetryDelay: time.Millisecond}
}

// Open opens a bucket until the test ends.
func Open(t testing.TB, config bucket.Config) *bucket.S3 {
	t.Helper()
	b, err := bucket.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return b
}

func newBucketName() string { return "test-" + strings.ToLower(rand.Text()[:10]) }

func findProgram(t testing.TB, kind Kind) string {
	t.Helper()
	var messages strings.Builder
	cmd := exec.Command(filepath.Join(repotest.FindRoot(), "hack", "tool.sh"), string(kind))
	cmd.Stderr = &messages
	path, err := cmd.Output()
	if err != nil {
		t.Fatalf("hack/tool.sh %s: %v\n%s", kind, err, &messages)
	}
	return strings.TrimSpace(string(path))
}

// findFreePorts stays below the ports that Linux gives to clients, which could take one before the server does.
func findFreePorts(t testing.TB, count int) (ports []string) {
	const first, end = 20000, 30000
	for port := first + int(time.Now().UnixNano()/1000%(end-first-100)); len(ports) < count; port++ {
		if port == end {
			t.Fatalf("no free ports below %d", end)
		}
		if l, err := net.Listen("tcp", fmt.Sprintf("%s:%d", loopback, port)); err == nil {
			_ = l.Close()
			ports = append(ports, fmt.Sprint(port))
		}
	}
	return ports
}
