package replication

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/authority/kube"
	"github.com/cask-storage/cask/internal/app/plugin/requests"
	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/history"
)

const recordSize = 8 << 10

// realSite is a namespace with its own BackupStore, and its own link to the bucket.
type realSite struct {
	*cluster
	requests.Site
	proxy *s3test.Proxy
	said  []string
	// returns ends an outage of the store when a command waits for it.
	returns bool
}

// data is what the claims of a site should have.
type data map[string][]byte

func (d data) clone() data {
	c := data{}
	for claim, content := range d {
		c[claim] = bytes.Clone(content)
	}
	return c
}

func jsonEdit(text *string, value any, edit func()) error {
	if err := json.Unmarshal([]byte(*text), value); err != nil {
		return err
	}
	edit()
	edited, err := json.Marshal(value)
	*text = string(edited)
	return err
}

func (c *cluster) addSite(namespace string, config bucket.Config, identity *age.X25519Identity) *realSite {
	s := &realSite{cluster: c, proxy: s3test.NewProxy(c.t, config)}
	s.Site = requests.Site{Client: c.Client, Key: client.ObjectKey{Namespace: namespace, Name: "db"}, Confirm: func() error { return nil },
		Say: func(format string, args ...any) {
			s.said = append(s.said, fmt.Sprintf(format, args...))
			c.t.Logf(namespace+": "+format, args...)
			if s.returns && strings.HasPrefix(format, "waiting for the store") {
				s.reconnect()
			}
		}}
	config = s.proxy.Config
	secret := func(name string, values map[string]string) *corev1.Secret {
		return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.Namespace, Name: name}, StringData: values}
	}
	for _, o := range []client.Object{
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}},
		&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: namespace}, Provisioner: v1alpha1.DriverName, AllowVolumeExpansion: new(true)},
		secret(namespace, map[string]string{v1alpha1.KeyAccessKeyID: config.Credentials.AccessKeyID,
			v1alpha1.KeySecretAccessKey: config.Credentials.SecretAccessKey, v1alpha1.KeyCA: string(config.CA)}),
		secret(namespace+"-identity", map[string]string{v1alpha1.KeyIdentity: identity.String()}),
		&v1alpha1.BackupStore{ObjectMeta: metav1.ObjectMeta{Name: namespace}, Spec: v1alpha1.BackupStoreSpec{Endpoint: config.Endpoint, Bucket: config.Bucket,
			Prefix: config.Prefix, Region: config.Region, Secret: namespace, IdentitySecret: namespace + "-identity", Namespaces: []string{namespace},
			Recipients: []string{identity.Recipient().String()}, KeepDeleted: "0s"}},
	} {
		c.must(c.Create(c.t.Context(), o))
	}
	return s
}

func (s *realSite) replicate(role string) {
	s.must(s.Create(s.t.Context(), &v1alpha1.Replication{ObjectMeta: metav1.ObjectMeta{Namespace: s.Key.Namespace, Name: s.Key.Name},
		Spec: v1alpha1.ReplicationSpec{Store: s.Key.Namespace, Role: role, Origin: "a/db", ShareWith: []string{"b"}, Keep: 2,
			StorageClassName: s.Key.Namespace, Interval: &metav1.Duration{Duration: 10 * time.Second}}}))
}

func (s *realSite) read() *v1alpha1.Replication {
	r := new(v1alpha1.Replication)
	s.must(s.Get(s.t.Context(), s.Key, r))
	return r
}

func (s *realSite) await(what string, done func(*v1alpha1.ReplicationStatus) bool) {
	s.t.Helper()
	waittest.NoError(s.t, func() error {
		if st := &s.read().Status; !done(st) {
			text, _ := json.Marshal(st)
			return fmt.Errorf("site %s: %s: %s", s.Key.Namespace, what, text)
		}
		return nil
	})
}

func (s *realSite) awaitReason(reason string) {
	s.t.Helper()
	s.await(reason, func(st *v1alpha1.ReplicationStatus) bool {
		c := meta.FindStatusCondition(st.Conditions, v1alpha1.ConditionReady)
		return c != nil && c.Reason == reason
	})
}

// publish waits for a point with all that was written until now. It does not wait for the interval.
func (s *realSite) publish() (id string) {
	s.t.Helper()
	seen := s.read().Status.Round
	earlier := s.read().Status.Point
	s.await("a new point", func(st *v1alpha1.ReplicationStatus) bool {
		if p := st.Point; p != nil && p.Purpose == v1alpha1.PurposePublish && (earlier == nil || p.ID != earlier.ID) && (seen == nil || p.ID != seen.ID) {
			id = p.ID
		} else if st.Round == nil && st.Next != nil {
			s.must(s.Status().Patch(s.t.Context(), s.read(), client.RawPatch(types.MergePatchType, []byte(`{"status":{"next":null}}`))))
		}
		return id != ""
	})
	return id
}

// awaitPoint waits until the standby has that point or a later one. IDs begin with the time.
func (s *realSite) awaitPoint(id string) {
	s.t.Helper()
	s.await("point "+id, func(st *v1alpha1.ReplicationStatus) bool {
		return st.Point != nil && st.Point.Purpose == v1alpha1.PurposePull && (st.Point.ID == id || st.Point.ID[:15] > id[:15])
	})
}

func (s *realSite) claim(name string) *corev1.PersistentVolumeClaim {
	pvc := new(corev1.PersistentVolumeClaim)
	waittest.For(s.t, "claim "+name+" is bound", func() bool {
		return s.Get(s.t.Context(), client.ObjectKey{Namespace: s.Key.Namespace, Name: name}, pvc) == nil && pvc.Status.Phase == corev1.ClaimBound
	})
	return pvc
}

// resize creates or expands a claim.
func (s *realSite) resize(d data, name string, size int) {
	request := corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(int64(size), resource.BinarySI)}
	if d[name] == nil {
		s.must(s.Create(s.t.Context(), &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: s.Key.Namespace, Name: name},
			Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: &s.Key.Namespace, AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
				Resources: corev1.VolumeResourceRequirements{Requests: request}}}))
	} else {
		pvc := s.claim(name)
		pvc.Spec.Resources.Requests = request
		s.must(s.Update(s.t.Context(), pvc))
	}
	d[name] = append(d[name], make([]byte, size-len(d[name]))...)
	waittest.For(s.t, "the volume has its size", func() bool { return s.device(name).Size() == uint64(size) })
}

func (s *realSite) volumeOf(claim string) *realVolume {
	return s.volume(s.claim(claim).Spec.VolumeName)
}

func (s *realSite) device(claim string) (d device) {
	v := s.volumeOf(claim)
	waittest.For(s.t, "the target serves", func() bool {
		v.mu.Lock()
		defer v.mu.Unlock()
		if d = v.device; d == nil {
			return false
		}
		_, known, _ := d.Session()
		return known
	})
	return d
}

func (s *realSite) open(claim string) block.Device {
	d := s.device(claim)
	session, _, _ := d.Session()
	return d.Device(session)
}

var host = v1alpha1.VolumeAttachment{Node: "n", ID: "one"}

// admit asks the target as its frontend does.
func (s *realSite) admit(claim string) error {
	return s.volumeOf(claim).authority.Admit(s.t.Context(), kube.HostNQN(host))
}

func (s *realSite) setAttachment(d data, value string) {
	for claim := range d {
		patch := `{"metadata":{"annotations":{"cask.storage/unused":null}},"spec":{"attachment":` + value + `}}`
		s.must(s.Patch(s.t.Context(), &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: s.claim(claim).Spec.VolumeName}}, client.RawPatch(types.MergePatchType, []byte(patch))))
	}
}

func (s *realSite) attach(d data) {
	s.t.Helper()
	s.setAttachment(d, `{"node":"n","id":"one"}`)
	for claim := range d {
		s.device(claim)
		s.must(s.admit(claim))
	}
}

// change writes or trims some records of each claim.
func (s *realSite) change(d data, rng *rand.Rand, records int) {
	for claim, content := range d {
		device := s.open(claim)
		for range records {
			off := rng.IntN(len(content)/recordSize) * recordSize
			if part := content[off : off+recordSize]; rng.IntN(8) > 0 {
				seedtest.Fill(part, rng)
				s.must(blocktest.Write(device, uint64(off), part))
			} else {
				clear(part)
				s.must(blocktest.Do(device, &block.Request{Op: block.OpUnmap, Extent: block.Extent{Off: uint64(off), Len: recordSize}}))
			}
		}
		s.must(blocktest.Do(device, &block.Request{Op: block.OpFlush}))
	}
}

func (s *realSite) has(claim string, want []byte) bool {
	got, device := make([]byte, mib), s.open(claim)
	for off := 0; off < len(want); off += mib {
		s.must(blocktest.Do(device, &block.Request{Op: block.OpRead, Extent: block.Extent{Off: uint64(off), Len: mib}, Bufs: [][]byte{got}}))
		if !bytes.Equal(got, want[off:off+mib]) {
			return false
		}
	}
	return true
}

func (s *realSite) expect(d data) {
	s.t.Helper()
	for claim, want := range d {
		if !s.has(claim, want) {
			s.t.Fatalf("claim %s of site %s has other content", claim, s.Key.Namespace)
		}
	}
}

// fetched is what the standby has read from the store for its point.
func (s *realSite) fetched() (bytes int64) {
	var all v1alpha1.SnapshotList
	s.must(s.List(s.t.Context(), &all, client.MatchingLabels{v1alpha1.LabelRound: s.read().Status.Point.Round}))
	for _, x := range all.Items {
		bytes += *x.Status.PulledBytes
	}
	return bytes
}

// denyParts refuses each read of data.
func (s *realSite) denyParts() (denied *atomic.Int32) {
	denied = new(atomic.Int32)
	s.proxy.SetFaults(func(r s3test.Request) s3test.Fault {
		if strings.Contains(r.Key, "/parts/") {
			denied.Add(1)
			return s3test.Deny
		}
		return s3test.Pass
	})
	return denied
}

func (s *realSite) cutOff() {
	s.proxy.SetFaults(s3test.Always(s3test.Deny))
	s.awaitReason("AccessDenied")
}

func (s *realSite) reconnect() { s.proxy.SetFaults(s3test.Always(s3test.Pass)) }

func (s *realSite) restartTarget(claim string) {
	v := s.volumeOf(claim)
	v.target.stop()
	s.must(s.startTarget(v))
}

func (s *realSite) restartMover() {
	s.mu.Lock()
	m := s.movers[moverName(labelOf(s.Key.Namespace, s.Key.Name))]
	s.mu.Unlock()
	m.stop()
	s.runMover(m)
}

func startRealSites(t *testing.T) (a, b *realSite, rng *rand.Rand) {
	config := s3test.Start(t, s3test.Versity).NewBucket(t, s3test.BucketOptions{})
	identity, err := age.GenerateX25519Identity()
	c := startCluster(t)
	c.must(err)
	return c.addSite("a", config, identity), c.addSite("b", config, identity), rand.New(rand.NewPCG(seedtest.Choose(t), 0))
}

// TestWholePath goes through a forced failover, a resync and a planned failback.
func TestWholePath(t *testing.T) {
	a, b, rng := startRealSites(t)
	ctx, d := t.Context(), data{}
	a.resize(d, "data", 8*mib)
	a.resize(d, "wal", 4*mib)
	a.attach(d)
	a.change(d, rng, 600)
	a.replicate(v1alpha1.RolePrimary)
	b.replicate(v1alpha1.RoleStandby)
	b.awaitPoint(a.publish())
	b.expect(d)
	if err := b.admit("data"); !errors.Is(err, kube.ErrNotAdmitted) || !strings.Contains(err.Error(), "standby") {
		t.Errorf("a host asks for a standby: %v", err)
	}

	a.change(d, rng, 20)
	b.awaitPoint(a.publish())
	b.cutOff() // briefly: the promotion must get the next point all the same
	b.returns = true
	a.change(d, rng, 20)
	a.publish()
	a.cutOff()
	lost := d.clone()
	a.change(lost, rng, 30)
	start := time.Now()
	b.must(b.Promote(ctx, requests.Promotion{Force: true}))
	b.attach(d)
	t.Logf("the claims were attached %v after the promotion began", time.Since(start).Round(time.Millisecond))
	b.expect(d)
	b.change(d, rng, 40)
	b.publish()

	a.reconnect()
	a.awaitReason(v1alpha1.PhaseSuperseded)
	waittest.For(t, "the loser's host is refused", func() bool { return errors.Is(a.admit("data"), kube.ErrNotAdmitted) })
	a.expect(lost)
	a.must(a.Resync(ctx))
	a.await("the winner's point", func(st *v1alpha1.ReplicationStatus) bool { return st.Point.Purpose == v1alpha1.PurposePull })
	if got, changed := a.fetched(), int64(2*40*recordSize); got > changed {
		t.Errorf("the resync has fetched %d bytes, and the winner has changed at most %d", got, changed)
	}
	a.expect(d)
	a.expectKept(lost)
	if said := strings.Join(a.said, "\n"); !strings.Contains(said, "Claim data: up to 0.2 MiB") {
		t.Errorf("the resync has said:\n%s", said)
	}

	b.change(d, rng, 10)
	b.setAttachment(d, "null")
	b.must(b.Demote(ctx))
	a.must(a.Promote(ctx, requests.Promotion{}))
	a.attach(d)
	a.expect(d)
}

func (s *realSite) expectKept(d data) {
	for _, c := range s.read().Status.Claims {
		x, got := new(v1alpha1.Snapshot), make([]byte, len(d[c.Name]))
		s.must(s.Get(s.t.Context(), client.ObjectKey{Name: c.Kept}, x))
		for off := 0; off < len(got); off += mib {
			s.must(s.device(c.Name).ReadSnapshot(s.t.Context(), history.Seq(x.Status.Seq), got[off:off+mib], uint64(off)))
		}
		if !bytes.Equal(got, d[c.Name]) {
			s.t.Errorf("snapshot %s does not have the loser's writes", c.Kept)
		}
	}
}

// TestWholePathWithFaults has the rows of the failure table that depend on the real parts.
func TestWholePathWithFaults(t *testing.T) {
	if testing.Short() {
		t.Skip("long test: restarts of targets and movers")
	}
	a, b, rng := startRealSites(t)
	ctx, d := t.Context(), data{}
	a.proxy.SetFaults(s3test.Always(s3test.IgnoreConditions))
	a.resize(d, "data", 16*mib)
	a.attach(d)
	a.change(d, rng, 2000)
	a.replicate(v1alpha1.RolePrimary)
	b.replicate(v1alpha1.RoleStandby)
	a.awaitReason("NoConditionalWrites")
	a.reconnect()
	b.awaitPoint(a.publish())
	a.resize(d, "data", 18*mib)
	b.awaitPoint(a.publish())

	t.Log("the standby is far behind: its point has expired, a claim has grown again, and one is new")
	b.cutOff()
	a.resize(d, "data", 20*mib)
	a.resize(d, "more", 2*mib)
	a.attach(d)
	var newest string
	for range 4 {
		a.change(d, rng, 10)
		newest = a.publish()
	}
	b.reconnect()
	b.awaitPoint(newest)
	if b.expect(d); b.fetched() > 80*recordSize {
		t.Errorf("it has fetched %d bytes for 80 records", b.fetched())
	}

	t.Log("target and mover restart in the middle of a point")
	b.stopMidway(a, d, rng)
	b.restartTarget("data")
	b.restartMover()
	a.restartMover()
	b.reconnect()
	b.awaitPoint(a.publish())
	b.expect(d)

	t.Log("the store and the primary are lost in the middle of a point, and the status too")
	whole := b.stopMidway(a, d, rng)
	a.cutOff()
	b.cutOff()
	b.restartTarget("data")
	b.must(b.Delete(ctx, b.read()))
	waittest.For(t, "the mover is deleted", func() bool {
		return b.Get(ctx, client.ObjectKey{Namespace: v1alpha1.Namespace, Name: moverName(labelOf("b", "db"))}, new(appsv1.Deployment)) != nil
	})
	b.replicate(v1alpha1.RolePrimary)
	b.awaitReason("AccessDenied")
	brief, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := b.Promote(brief, requests.Promotion{Force: true}); err == nil || !strings.Contains(err.Error(), "--local") || b.read().Status.Answer != nil {
		t.Fatalf("a promotion without the store: %v", err)
	}
	b.must(b.Promote(ctx, requests.Promotion{Force: true, Local: true}))
	if b.expect(whole); !strings.Contains(strings.Join(b.said, "\n"), "nothing stops the old primary") {
		t.Errorf("the promotion has said: %q", b.said)
	}

	t.Log("the store returns")
	b.attach(whole)
	b.reconnect()
	newest = b.publish()
	a.reconnect()
	a.must(a.Resync(ctx))
	a.awaitPoint(newest)
	a.expect(whole)
}

// stopMidway leaves the standby with a mixture of two points, and returns the earlier one.
func (s *realSite) stopMidway(primary *realSite, d data, rng *rand.Rand) data {
	first := d["data"][:mib]
	seedtest.Fill(first, rng)
	s.must(blocktest.Write(primary.open("data"), 0, first))
	s.awaitPoint(primary.publish())
	before := d.clone()
	primary.cutOff() // so that no point has a part of the change
	primary.change(d, rng, 1500)
	clear(first) // the standby needs no part for that
	s.must(blocktest.Do(primary.open("data"), &block.Request{Op: block.OpUnmap, Extent: block.Extent{Len: mib}}))
	denied := s.denyParts()
	primary.reconnect()
	primary.publish()
	waittest.For(s.t, "the standby has a mixture", func() bool { return denied.Load() > 0 && !s.has("data", before["data"]) })
	if s.has("data", d["data"]) {
		s.t.Fatal("the standby has the whole point")
	}
	return before
}
