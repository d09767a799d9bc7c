package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/pkg/block"
)

// tool is a program that TestCosts measures.
type tool struct {
	name    string
	config  bucket.Config
	backUp  func(point string, changed block.Set) *exec.Cmd
	restore func(point, dir string) *exec.Cmd // writes dir/image
}

type usage struct {
	wall, cpu   time.Duration
	peak, moved int64 // bytes of memory; bytes by which the bucket has grown
}

func (tl tool) measure(t *testing.T, cmd *exec.Cmd) usage {
	before, start := tl.storedBytes(t), time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", tl.name, err, out)
	}
	state := cmd.ProcessState
	// Linux counts the memory of this process at the time of the start, too. So TestCosts holds no data.
	return usage{time.Since(start), state.UserTime() + state.SystemTime(), state.SysUsage().(*syscall.Rusage).Maxrss << 10, tl.storedBytes(t) - before}
}

func (tl tool) storedBytes(t *testing.T) (size int64) {
	for object, err := range bucket.All(t.Context(), s3test.Open(t, tl.config), "") {
		must(t, err)
		size += object.Size
	}
	return size
}

// onOneCore gives the program the keys of the bucket, and nothing else of the environment.
func onOneCore(t *testing.T, config bucket.Config, arguments ...string) *exec.Cmd {
	var allowed unix.CPUSet
	must(t, unix.SchedGetaffinity(0, &allowed))
	core := 0
	for !allowed.IsSet(core) {
		core++
	}
	cmd := exec.Command("taskset", append([]string{"--cpu-list", fmt.Sprint(core)}, arguments...)...)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"),
		bucket.SecretAccessKeyID + "=" + config.Credentials.AccessKeyID, bucket.SecretAccessKey + "=" + config.Credentials.SecretAccessKey,
	}
	return cmd
}

func newRestic(t *testing.T, server *s3test.Server, image string) tool {
	config, cache := server.NewBucket(t, s3test.BucketOptions{}), t.TempDir()
	restic := func(arguments ...string) *exec.Cmd {
		repository := fmt.Sprintf("s3:%s/%s/%s", config.Endpoint, config.Bucket, config.Prefix)
		cmd := onOneCore(t, config, append([]string{"restic", "--quiet", "--repo", repository, "--cache-dir", cache}, arguments...)...)
		cmd.Dir, cmd.Env = filepath.Dir(image), append(cmd.Env, "RESTIC_PASSWORD=example")
		return cmd
	}
	version, err := restic("version").Output()
	must(t, err)
	t.Logf("%s", version)
	tl := tool{
		name: "restic", config: config,
		backUp:  func(string, block.Set) *exec.Cmd { return restic("backup", filepath.Base(image)) },
		restore: func(_, dir string) *exec.Cmd { return restic("restore", "latest", "--target", dir) },
	}
	tl.measure(t, restic("init"))
	return tl
}

// job is what this test program does as a child, in place of a mover.
type job struct {
	Config            bucket.Config
	Key, Point, Image string
	Changed           block.Set
	Restore           bool
}

const childVariable = "CASK_BACKUP_JOB"

func newCask(t *testing.T, server *s3test.Server, image string) tool {
	config, key := server.NewBucket(t, s3test.BucketOptions{}), newKey(t).String()
	child := func(j job) *exec.Cmd {
		j.Config, j.Key = config, key
		input, err := json.Marshal(j)
		must(t, err)
		cmd := onOneCore(t, config, os.Args[0])
		cmd.Stdin, cmd.Env = bytes.NewReader(input), append(cmd.Env, childVariable+"=1")
		return cmd
	}
	return tool{
		name: "cask", config: config,
		backUp: func(point string, changed block.Set) *exec.Cmd {
			return child(job{Point: point, Image: image, Changed: changed})
		},
		restore: func(point, dir string) *exec.Cmd {
			return child(job{Point: point, Image: filepath.Join(dir, "image"), Restore: true})
		},
	}
}

func TestMain(m *testing.M) {
	if os.Getenv(childVariable) == "" {
		m.Run()
	} else if err := runJob(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runJob(ctx context.Context) error {
	var j job
	if err := json.NewDecoder(os.Stdin).Decode(&j); err != nil {
		return err
	}
	j.Config.Credentials = bucket.Credentials{AccessKeyID: os.Getenv(bucket.SecretAccessKeyID), SecretAccessKey: os.Getenv(bucket.SecretAccessKey)}
	b, err := bucket.Open(j.Config)
	if err != nil {
		return err
	}
	keys, err := series.ParseKeys(series.KeyText{Private: j.Key})
	if err != nil {
		return err
	}
	s, err := series.New(b, seriesName, series.Options{Keys: keys})
	if err != nil {
		return err
	}
	file, err := os.OpenFile(j.Image, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	if j.Restore {
		return j.restore(ctx, s, file)
	}
	return j.backUp(ctx, s, file)
}

type imageFile struct{ *os.File }

func (f imageFile) ReadAt(_ context.Context, p []byte, off uint64) error {
	return errorOf(f.File.ReadAt(p, int64(off)))
}

func (j job) backUp(ctx context.Context, s *series.Series, file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	source := series.Source{Member: series.Member{Size: uint64(info.Size())}, Data: imageFile{file}}
	if j.Changed != nil { // the first point that it is asked about is the one before
		source.Changed = func(series.Point, series.Member) series.Lister { return listOf(j.Changed) }
	}
	return errorOf(s.Write(ctx, series.Request{Name: j.Point, Members: []series.Source{source}}))
}

func (j job) restore(ctx context.Context, s *series.Series, file *os.File) error {
	const chunkSize, readers = 1 << 20, 4
	reader, err := s.Open(ctx, j.Point, "")
	if err != nil {
		return err
	}
	buffers := make(chan []byte, readers)
	for range readers {
		buffers <- make([]byte, chunkSize)
	}
	var copies errgroup.Group
	for off := uint64(0); off < reader.Size(); off += chunkSize {
		chunk := (<-buffers)[:min(chunkSize, reader.Size()-off)]
		copies.Go(func() error {
			defer func() { buffers <- chunk }()
			if err := reader.ReadAt(ctx, chunk, off); err != nil {
				return err
			}
			return errorOf(file.WriteAt(chunk, int64(off)))
		})
	}
	return copies.Wait()
}
