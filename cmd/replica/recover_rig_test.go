//go:build caskzfs

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/description"
	"github.com/cask-storage/cask/internal/rules/inspection"
	"github.com/cask-storage/cask/internal/rules/pv"
	"github.com/cask-storage/cask/internal/rules/recovery"
	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

// asProgram in the environment makes the test binary cask-replica.
const asProgram = "CASK_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func program(args ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = append(os.Environ(), asProgram+"=1")
	return cmd
}

// inspect runs cask-replica --inspect.
func inspect(t *testing.T, where string, extents ...string) map[string]inspection.Report {
	t.Helper()
	out, err := program(where, "--inspect="+strings.Join(extents, ",")).CombinedOutput()
	reports := inspection.Parse(out)
	if err != nil || len(reports) != len(extents) {
		t.Fatalf("--inspect %v: %v: %s", extents, err, out)
	}
	return reports
}

const siteSize = 32 << 20

// site is the volume "vol", with replica processes on real ZFS. Each has a node of its own name.
type site struct {
	*testing.T
	dir       string
	addresses map[quorum.ReplicaID]string
	running   map[quorum.ReplicaID]*exec.Cmd
	object    *v1alpha1.Volume
	snapshots []description.Snapshot
}

func newSite(t *testing.T) *site {
	binding := pv.Binding{Namespace: "shop", Name: "data", Class: "cask", FileSystem: "ext4"}
	s := &site{T: t, dir: t.TempDir(), addresses: map[quorum.ReplicaID]string{}, running: map[quorum.ReplicaID]*exec.Cmd{},
		object: &v1alpha1.Volume{
			ObjectMeta: metav1.ObjectMeta{Name: "vol", UID: "first", Annotations: map[string]string{v1alpha1.AnnotationBinding: binding.Encode()}},
			Spec:       v1alpha1.VolumeSpec{Size: *resource.NewQuantity(siteSize, resource.BinarySI), Replicas: 3, Consistency: "quorum"}}}
	t.Cleanup(func() { s.signal(syscall.SIGKILL, slices.Collect(maps.Keys(s.running))...) })
	return s
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) poolDir(id quorum.ReplicaID) string { return filepath.Join(s.dir, string(id)) }

func (s *site) start(ids ...quorum.ReplicaID) {
	for _, id := range ids {
		s.startWith(id, program)
	}
}

func (s *site) startWith(id quorum.ReplicaID, command func(...string) *exec.Cmd) {
	if s.addresses[id] == "" {
		l := listenOnLoopback(s.T)
		s.addresses[id] = l.Addr().String()
		s.must(errors.Join(l.Close(), os.Mkdir(s.poolDir(id), 0o700)))
	}
	cmd := command("--volume=vol", "--replica="+string(id), "--listen="+s.addresses[id], "--pool-dir="+s.poolDir(id), "--log-level=warn")
	cmd.Stderr = s.Output()
	s.must(cmd.Start())
	s.running[id] = cmd
}

// signal ends replicas at the same moment, and waits for them.
func (s *site) signal(how syscall.Signal, ids ...quorum.ReplicaID) {
	for _, id := range ids {
		s.must(s.running[id].Process.Signal(how))
	}
	for _, id := range ids {
		_ = s.running[id].Wait() // it may report the signal
		delete(s.running, id)
	}
}

func (s *site) settings(ids ...quorum.ReplicaID) target.Settings {
	return target.Settings{Layout: volume.Layout{Level: quorum.Quorum, Replicas: ids}, Addresses: maps.Clone(s.addresses)}
}

// served is a running target.
type served struct {
	*site
	*target.Target
	stop func() error
}

// serve starts a target on a record of its own: earlier ones are lost.
func (s *site) serve(record volume.Record, ids ...quorum.ReplicaID) served {
	authority := target.FileAuthority{Path: filepath.Join(s.TempDir(), "record.json")}
	s.must(authority.CreateRecord(record))
	x := s.settings(ids...)
	t := target.New(target.Config{Addresses: x.Addresses, Authority: authority, Log: slog.New(slog.DiscardHandler),
		Volume: volume.Config{Instance: authority.Path, Layout: &x.Layout, Size: siteSize, Volume: "vol", Timing: volume.DefaultTiming()}})
	ctx, cancel := context.WithCancel(s.Context())
	ended := make(chan error, 1)
	go func() { ended <- t.Run(ctx) }() // ends with cancel
	v := served{s, t, sync.OnceValue(func() error { cancel(); return <-ended })}
	s.Cleanup(func() { _ = v.stop() })
	return v
}

// describe returns when the replicas in sync have the description.
func (v served) describe() {
	v.Helper()
	tag := fmt.Sprint(time.Now().UnixNano())
	v.SetDescription(volume.Description{JSON: description.Of(v.object, v.snapshots).Encode(), Tag: tag})
	v.await("the description is stored", func(s target.Status) bool { return s.Core.Described == tag })
}

func (v served) await(what string, done func(target.Status) bool) {
	v.Helper()
	if !waittest.Until(func() bool { return done(v.Status()) }) {
		v.Fatalf("%s: never; %+v", what, v.Status())
	}
}

func (v served) awaitSettled(replicas int) {
	v.Helper()
	v.await("it is settled", func(s target.Status) bool { return s.Serving && s.Settled && s.InSync() == replicas })
}

func fill(value byte) []byte { return bytes.Repeat([]byte{value}, 64<<10) }

func (v served) writeFlushed(off uint64, value byte) {
	v.Helper()
	session, _, _ := v.Session()
	v.must(errors.Join(blocktest.Write(v.Device(session), off, fill(value)), blocktest.Flush(v.Device(session))))
}

func (v served) expect(off uint64, value byte) {
	v.Helper()
	session, _, _ := v.Session()
	got := fill(0)
	if v.must(blocktest.Read(v.Device(session), off, got)); !bytes.Equal(got, fill(value)) {
		v.Errorf("at %d: %x…, want %x", off, got[:4], value)
	}
}

// plan reads the extents of some replicas, as after the loss of the cluster.
func (s *site) plan(o recovery.Options, ids ...quorum.ReplicaID) *recovery.Volume {
	s.Helper()
	var state recovery.State
	for _, id := range ids {
		x := recovery.Extent{UnlistedExtent: v1alpha1.UnlistedExtent{Volume: "vol", Replica: string(id)}, Node: string(id), Pool: "p"}
		x.Report = inspect(s.T, "--pool-dir="+s.poolDir(id), x.Name())[x.Name()]
		state.Extents = append(state.Extents, x)
	}
	plan, err := recovery.Decide(&state, o)
	s.must(err)
	return plan.Volumes[0]
}

// adopt starts a target on the record that the operator writes for a plan, if its clock is of no use.
func (s *site) adopt(plan *recovery.Volume) served {
	r := volume.Record{Holder: "adopted", Initialized: true, Level: quorum.One, Epoch: history.Epoch(plan.Known.Promised + 1)}
	for _, known := range plan.Known.Replicas {
		r.Voters = append(r.Voters, quorum.ReplicaID(known.ID))
	}
	r.Lost = r.Epoch
	s.start(r.Voters...)
	return s.serve(r, r.Voters...)
}
