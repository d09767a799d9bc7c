//go:build caskzfs

package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/pool/qsd"
	"github.com/cask-storage/cask/internal/rules/description"
	"github.com/cask-storage/cask/internal/rules/recovery"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/store/dmu"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

var olderReplica = flag.String("older-replica", "", "a cask-replica without descriptions, such as that of v0.2.0")

var three = []quorum.ReplicaID{"r0", "r1", "r2"}

func startThree(t *testing.T) served {
	s := newSite(t)
	s.start(three...)
	v := s.serve(volume.Record{Voters: three}, three...)
	v.describe()
	v.awaitSettled(3)
	v.writeFlushed(0, 1)
	return v
}

// stamp changes with each write to a file.
func stamp(t *testing.T, path string) string {
	t.Helper()
	st, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(st.ModTime(), st.Size())
}

func usedBy(plan *recovery.Volume) (ids []string) {
	for _, r := range plan.Known.Replicas {
		ids = append(ids, r.ID)
	}
	return ids
}

// TestRecoverAfterCrash replaces a replica, and kills all right after a flush, so that the newest
// writes are only in the journals of two.
func TestRecoverAfterCrash(t *testing.T) {
	v := startThree(t)
	const stored = "7d1f0a52-3c4b-4e61-9a77-0123456789ab"
	taken, err := v.TakeSnapshot(t.Context(), stored)
	v.must(err)
	v.snapshots = []description.Snapshot{{Name: "daily", StoredAs: stored, Epoch: int64(taken.Epoch), Seq: int64(taken.Seq), VolumeSnapshot: "shop/monday"}}
	v.describe()
	v.signal(syscall.SIGKILL, "r0")
	v.start("r3")
	v.Configure(v.settings("r1", "r2", "r3"))
	v.awaitSettled(3)
	v.describe()
	v.signal(syscall.SIGKILL, "r1")
	v.writeFlushed(0, 2)
	v.signal(syscall.SIGKILL, "r2", "r3")
	_ = v.stop()

	extent := filepath.Join(v.poolDir("r2"), "extents", "vol-r2.img")
	before := stamp(t, extent)
	for _, few := range [][]quorum.ReplicaID{{"r0"}, {"r0", "r1"}, {"r0", "r1", "r2"}} {
		if plan := v.plan(recovery.Options{}, few...); plan.Action != recovery.Blocked || plan.Loss == "" {
			t.Errorf("with only %v: %+v", few, plan)
		}
	}
	plan := v.plan(recovery.Options{}, "r0", "r1", "r2", "r3")
	if after := stamp(t, extent); after != before {
		t.Errorf("the inspection has changed the extent from %s to %s", before, after)
	}
	if plan.Action != recovery.Recover || plan.Claim != "shop/data" || plan.Size != "32Mi" || !slices.Equal(usedBy(plan), []string{"r1", "r2", "r3"}) ||
		len(plan.Snapshots) != 1 || plan.Snapshots[0].VolumeSnapshot != "shop/monday" {
		t.Fatalf("plan %+v", plan)
	}
	v = v.adopt(plan)
	v.awaitSettled(3)
	v.expect(0, 2)
	old := fill(0)
	if v.must(v.ReadSnapshot(t.Context(), taken.Seq, old, 0)); old[0] != 1 {
		t.Errorf("the snapshot has %x", old[0])
	}
}

// TestDescriptionUnderAnOlderRelease: a description that was not kept up to date gives away no claim.
func TestDescriptionUnderAnOlderRelease(t *testing.T) {
	v := startThree(t)
	v.must(v.stop())
	v.signal(syscall.SIGTERM, three...)
	mustBeOutOfDate := func(when string) *recovery.Volume {
		plan := v.plan(recovery.Options{AcceptLoss: true}, three...)
		if plan.Action != recovery.Recover || plan.Loss == "" || plan.Binding != nil || plan.FormerClaim != "shop/data" {
			t.Fatalf("%s: %+v", when, plan)
		}
		return plan
	}

	v = v.adopt(v.plan(recovery.Options{}, three...)) // this target describes nothing
	v.awaitSettled(3)
	v.signal(syscall.SIGTERM, three...)
	_ = v.stop()
	v = v.adopt(mustBeOutOfDate("after an older target"))
	v.describe()
	v.awaitSettled(3)
	v.signal(syscall.SIGTERM, "r0")
	v.runOlderReplica("r0")
	v.must(v.stop())
	v.signal(syscall.SIGTERM, "r1", "r2")
	v = v.adopt(mustBeOutOfDate("after an older replica"))
	v.describe()
	v.awaitSettled(3)
	v.expect(0, 1)
	v.signal(syscall.SIGKILL, three...)
	if plan := v.plan(recovery.Options{}, three...); plan.Action != recovery.Recover || plan.Claim != "shop/data" {
		t.Errorf("after the upgrade: %+v", plan)
	}
}

// TestOlderReleaseReadsDescribedExtents has only older replicas, so no rebuild can hide a failure.
func TestOlderReleaseReadsDescribedExtents(t *testing.T) {
	if *olderReplica == "" {
		t.Skip("it needs -older-replica")
	}
	v := startThree(t)
	taken, err := v.TakeSnapshot(t.Context(), "7d1f0a52-3c4b-4e61-9a77-0123456789ab")
	v.must(err)
	v.writeFlushed(0, 2)
	record := volume.Record{Epoch: history.Epoch(v.Status().Epoch), Initialized: true, Level: quorum.Quorum, Voters: three}
	v.must(v.stop())
	v.signal(syscall.SIGTERM, three...)
	for _, id := range three {
		v.startWith(id, olderProgram)
	}
	v = v.serve(record, three...)
	v.awaitSettled(3)
	v.expect(0, 2)
	old := fill(0)
	if v.must(v.ReadSnapshot(t.Context(), taken.Seq, old, 0)); old[0] != 1 {
		t.Errorf("the snapshot has %x", old[0])
	}
}

func olderProgram(args ...string) *exec.Cmd { return exec.Command(*olderReplica, args...) }

// runOlderReplica uses a real one if the flag names it. Otherwise it does what that does to the
// record: it drops the fields that it does not know.
func (v served) runOlderReplica(id quorum.ReplicaID) {
	if *olderReplica != "" {
		v.await("it is away", func(s target.Status) bool { return s.InSync() == 2 })
		v.startWith(id, olderProgram)
		v.awaitSettled(3)
		v.object.Spec.Replicas++
		v.describe()
		v.writeFlushed(0, 1)
		v.awaitSettled(3)
		v.signal(syscall.SIGTERM, id)
		return
	}
	s, err := dmu.Open(dmu.Options{Path: filepath.Join(v.poolDir(id), "extents", "vol-"+string(id)+".img")})
	v.must(err)
	var record map[string]json.RawMessage
	v.must(json.Unmarshal(s.Meta(), &record))
	delete(record, "described")
	meta, err := json.Marshal(record)
	v.must(errors.Join(err, s.SetMeta(meta), s.Close()))
}

// TestRevive continues with the replica that is behind. Then the lost majority returns with more
// operations, and with its target.
func TestRevive(t *testing.T) {
	old := startThree(t)
	old.signal(syscall.SIGKILL, "r0")
	for range 5 {
		old.writeFlushed(1<<20, 9)
	}
	old.signal(syscall.SIGKILL, "r1", "r2")
	lostAt := old.Status().Epoch
	_ = old.stop()

	object := old.object.DeepCopy()
	object.Status = v1alpha1.VolumeStatus{Epoch: int64(lostAt), Initialized: true, Level: "quorum", Voters: []string{"r0", "r1", "r2"}, State: v1alpha1.VolumeSuspended}
	for _, id := range object.Status.Voters {
		object.Status.Replicas = append(object.Status.Replicas, v1alpha1.VolumeReplica{ID: id, Node: id})
	}
	ready := corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}}
	plan, err := recovery.Decide(&recovery.State{Volumes: []v1alpha1.Volume{*object}, Nodes: []corev1.Node{{ObjectMeta: metav1.ObjectMeta{Name: "r0"}, Status: ready}}},
		recovery.Options{Only: []string{"vol"}, AcceptLoss: true})
	old.must(err)
	st := plan.Volumes[0].Object.Status
	if !slices.Equal(st.Voters, []string{"r0"}) {
		t.Fatalf("status %+v", st)
	}
	old.start("r0")
	v := old.serve(volume.Record{Epoch: history.Epoch(st.Epoch), Lost: history.Epoch(st.LostEpoch), Holder: st.Holder, Initialized: true,
		Level: quorum.Level(st.Level), Voters: three[:1]}, "r0")
	v.describe()
	v.awaitSettled(1)
	v.writeFlushed(0, 3)

	v.start("r1", "r2")
	returned := v.serve(volume.Record{Epoch: history.Epoch(lostAt), Initialized: true, Level: quorum.Quorum, Voters: three}, three...)
	returned.await("the old target ends", func(s target.Status) bool { return s.Core.Phase == volume.Stopped })
	v.expect(0, 3)
	v.expect(1<<20, 0)
	v.signal(syscall.SIGKILL, three...)
	if later := v.plan(recovery.Options{}, three...); later.Action != recovery.Recover || !slices.Equal(usedBy(later), []string{"r0"}) {
		t.Errorf("a later recovery from the disks: %+v", later)
	}
}

// serveExtents runs an IO container on a pool directory, and returns the flag for its socket.
func serveExtents(t *testing.T, dir, engineName string) string {
	engine, err := ioc.OpenFile(t.Context(), ioc.FileConfig{Dir: dir, Pool: "local", Node: "renamed", FormerNodes: "other,local", Limits: ioc.DefaultLimits})
	if err != nil {
		t.Fatal(err)
	}
	short, err := os.MkdirTemp("", "ioc") // the path of a socket has at most 100 bytes
	socket := filepath.Join(short, ioc.SocketName)
	l, listenErr := ioc.Listen(socket, nil)
	if err := errors.Join(err, listenErr); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	served, daemons := ioc.Engine(engine), &qsd.Engine{PrivateEngine: engine}
	if engineName == v1alpha1.EngineVhostUser {
		served = daemons
	}
	wg.Go(func() { _ = ioc.Serve(ctx, l, ioc.NewHandler(served)) }) // ends with cancel
	t.Cleanup(func() {
		cancel()
		wg.Wait()
		daemons.Close()
		_ = errors.Join(engine.Close(), os.RemoveAll(short))
	})
	return "--ioc=" + socket
}

// TestInspectStoredVolumes reads extents of v0.1.0 and v0.2.0 through an IO container on a node with a new name.
func TestInspectStoredVolumes(t *testing.T) {
	for archive, engine := range map[string]string{"local-05856d3-stopped": v1alpha1.EngineVhostUser, "local-05856d3-killed": "File",
		"local-0b05a40-stopped": "File", "local-0b05a40-killed": v1alpha1.EngineVhostUser} {
		t.Run(archive, func(t *testing.T) {
			dir := t.TempDir()
			if out, err := exec.Command("tar", "-xzf", filepath.Join("..", "..", "pkg", "replica", "testdata", archive+".tar.gz"), "-C", dir).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			extent := filepath.Join(dir, "fx", "r0", "extents", "local-r0.img")
			before := stamp(t, extent)
			reports := inspect(t, serveExtents(t, filepath.Join(dir, "fx", "r0"), engine), "absent-r0", "local-r0")
			if r := reports["local-r0"]; r.Error != "" || reports["absent-r0"].Error == "" || stamp(t, extent) != before {
				t.Fatalf("reports %+v; the extent was %s, and is %s", reports, before, stamp(t, extent))
			}
			x := recovery.Extent{UnlistedExtent: v1alpha1.UnlistedExtent{Volume: "local", Replica: "r0"}, Node: "n", Pool: "p", Report: reports["local-r0"]}
			plan, err := recovery.Decide(&recovery.State{Extents: []recovery.Extent{x}}, recovery.Options{AcceptLoss: true})
			if err != nil {
				t.Fatal(err)
			}
			v := plan.Volumes[0]
			if v.Action != recovery.Recover || v.Binding != nil || v.Object.Spec.Size.Value() != int64(x.Report.Size) ||
				!slices.Contains(v1alpha1.RecordSizes(), v.Object.Spec.RecordSize) {
				t.Errorf("plan %+v", v)
			}
			if strings.HasSuffix(archive, "stopped") && x.Report.FileSystem != "ext4" {
				t.Errorf("file system %q", x.Report.FileSystem)
			}
		})
	}
}

// TestInspectBadExtents tells damage, which stays, from what another attempt may cure.
func TestInspectBadExtents(t *testing.T) {
	v := startThree(t)
	v.signal(syscall.SIGTERM, "r1", "r2")
	path := func(id quorum.ReplicaID) string {
		return filepath.Join(v.poolDir(id), "extents", "vol-"+string(id)+".img")
	}
	v.must(os.Truncate(path("r1"), 64<<20))
	v.must(os.Rename(path("r2"), filepath.Join(v.poolDir("r2"), "extents", "other-r2.img")))
	for _, c := range []struct {
		id            quorum.ReplicaID
		extent, words string
		damaged       bool
	}{
		{"r0", "vol-r0", "in use", false},
		{"r1", "vol-r1", "shorter", true},
		{"r2", "other-r2", "holds replica r2 of volume vol", false},
	} {
		if r := inspect(t, "--pool-dir="+v.poolDir(c.id), c.extent)[c.extent]; !strings.Contains(r.Error, c.words) || r.Damaged != c.damaged {
			t.Errorf("%s: %+v", c.extent, r)
		}
	}
}
