package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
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
	name  string
	relay *relay
	// command returns nil for a step that the tool does not have.
	command func(step) *exec.Cmd
}

// step is one run of a tool.
type step struct {
	Action       action
	Point, Image string
	Base         string    // the point that the image has, for catchUp
	Changed      block.Set // since the last backup
}

type action int

const (
	backUp action = iota
	restore
	catchUp   // what a standby or a failback fetches
	readBlock // what a restored claim needs for its first read
)

type usage struct {
	wall, cpu      time.Duration
	peak, up, down int64 // bytes of memory; bytes to and from the server
}

func (tl tool) measure(t *testing.T, cmd *exec.Cmd) usage {
	start := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", tl.name, err, out)
	}
	state, wall := cmd.ProcessState, time.Since(start)
	up, down := tl.relay.take()
	// Linux counts the memory of this process at the time of the start, too. So TestCosts holds no data.
	return usage{wall, state.UserTime() + state.SystemTime(), state.SysUsage().(*syscall.Rusage).Maxrss << 10, up, down}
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

func newRestic(t *testing.T, server *s3test.Server) tool {
	relay, cache := newRelay(t, server.NewBucket(t, s3test.BucketOptions{})), t.TempDir()
	restic := func(arguments ...string) *exec.Cmd {
		repository := fmt.Sprintf("s3:%s/%s/%s", relay.config.Endpoint, relay.config.Bucket, relay.config.Prefix)
		cmd := onOneCore(t, relay.config, append([]string{"restic", "--quiet", "--repo", repository, "--cache-dir", cache}, arguments...)...)
		cmd.Env = append(cmd.Env, "RESTIC_PASSWORD=example")
		return cmd
	}
	version, err := restic("version").Output()
	must(t, err)
	t.Logf("%s", version)
	tl := tool{name: "restic", relay: relay, command: func(s step) (cmd *exec.Cmd) {
		switch s.Action {
		case backUp:
			cmd = restic("backup", filepath.Base(s.Image))
		case restore:
			cmd = restic("restore", "latest", "--target", ".")
		default:
			return nil
		}
		cmd.Dir = filepath.Dir(s.Image)
		return cmd
	}}
	tl.measure(t, restic("init"))
	return tl
}

// job is what this test program does as a child, in place of a mover.
type job struct {
	step
	Config bucket.Config
	Key    string
}

const childVariable = "CASK_BACKUP_JOB"

func newCask(t *testing.T, server *s3test.Server) tool {
	relay, key := newRelay(t, server.NewBucket(t, s3test.BucketOptions{})), newKey(t).String()
	return tool{name: "cask", relay: relay, command: func(s step) *exec.Cmd {
		input, err := json.Marshal(job{s, relay.config, key})
		must(t, err)
		cmd := onOneCore(t, relay.config, os.Args[0])
		cmd.Stdin, cmd.Env = bytes.NewReader(input), append(cmd.Env, childVariable+"=1")
		return cmd
	}}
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
	if j.Action == backUp {
		return j.backUp(ctx, s, file)
	}
	return j.read(ctx, s, file)
}

type imageFile struct{ *os.File }

func (f imageFile) ReadAt(_ context.Context, p []byte, off uint64) error {
	return errorOf(f.File.ReadAt(p, int64(off)))
}

func (f imageFile) listAllocated(_ context.Context, from uint64) (block.Set, uint64, error) {
	start, err := f.Seek(int64(from), unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		return nil, 0, nil
	}
	end, holeErr := f.Seek(start, unix.SEEK_HOLE)
	return block.Set{{Off: uint64(start), Len: uint64(end - start)}}, uint64(end), errors.Join(err, holeErr)
}

func (j job) backUp(ctx context.Context, s *series.Series, file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	source := series.Source{Member: series.Member{Size: uint64(info.Size())}, Data: imageFile{file}, Allocated: imageFile{file}.listAllocated}
	if j.Changed != nil { // the first point that it is asked about is the one before
		source.Changed = func(series.Point, series.Member) series.Lister { return listOf(j.Changed) }
	}
	return errorOf(s.Write(ctx, series.Request{Name: j.Point, Members: []series.Source{source}}))
}

func (j job) read(ctx context.Context, s *series.Series, file *os.File) error {
	reader, err := s.Open(ctx, j.Point, "")
	if err != nil {
		return err
	}
	list := series.Lister(reader.Allocated)
	switch j.Action {
	case readBlock:
		return reader.ReadAt(ctx, make([]byte, recordSize), reader.Size()/2)
	case catchUp:
		base, err := s.Open(ctx, j.Base, "")
		if err != nil {
			return err
		}
		list = func(ctx context.Context, from uint64) (block.Set, uint64, error) {
			return reader.Changed(ctx, base, from)
		}
	default:
	}
	return errors.Join(file.Truncate(int64(reader.Size())), copyListed(ctx, file, reader, list))
}

func copyListed(ctx context.Context, file *os.File, reader *series.Reader, list series.Lister) error {
	const chunkSize, readers = 1 << 20, 16 // as in the copy of a restored volume
	buffers := make(chan []byte, readers)
	for range readers {
		buffers <- make([]byte, chunkSize)
	}
	var copies errgroup.Group
	for from := uint64(0); ; {
		page, next, err := list(ctx, from)
		for _, e := range page {
			for off := e.Off; off < e.End(); off += chunkSize {
				chunk := (<-buffers)[:min(chunkSize, e.End()-off)]
				copies.Go(func() error {
					defer func() { buffers <- chunk }()
					if err := reader.ReadAt(ctx, chunk, off); err != nil {
						return err
					}
					return errorOf(file.WriteAt(chunk, int64(off)))
				})
			}
		}
		if from = next; err != nil || next == 0 {
			return errors.Join(err, copies.Wait())
		}
	}
}
