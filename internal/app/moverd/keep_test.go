package moverd

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/moverd/movertest"
	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

const keptSize = 4 << 20

// keeper runs the commands that take and keep backups against a real S3 server.
type keeper struct {
	*testing.T
	store    mover.Store
	secrets  string
	bucket   bucket.Bucket
	identity string
	volume   *movertest.Volume
	data     []byte
	random   rand.Source
}

func newKeeper(t *testing.T, server *s3test.Server) *keeper {
	config, key := server.NewBucket(t, s3test.BucketOptions{}), []byte(peer.NewKey())
	identity, _ := age.GenerateX25519Identity()
	reader, _ := peer.SnapshotKey(key)
	k := &keeper{T: t, secrets: t.TempDir(), bucket: s3test.Open(t, config), identity: identity.String(), volume: movertest.Serve(t, "pvc-1", key),
		data: make([]byte, keptSize), random: rand.NewPCG(seedtest.Choose(t), 0)}
	k.store = mover.Store{Name: "vault", BackupStoreSpec: v1alpha1.BackupStoreSpec{Endpoint: config.Endpoint + "/", Bucket: config.Bucket, Prefix: config.Prefix,
		Secret: "credentials", Recipients: []string{identity.Recipient().String()}}}
	k.mount("store/"+v1alpha1.KeyAccessKeyID, config.Credentials.AccessKeyID+"\r\n")
	k.mount("store/"+v1alpha1.KeySecretAccessKey, config.Credentials.SecretAccessKey+"\n")
	k.mount("store/..data/x", "the kubelet's")
	k.mount("cluster/seed", peer.NewKey())
	k.mount("sources/pvc-1/"+peer.SourceFile, reader)
	return k
}

func (k *keeper) must(err error) {
	k.Helper()
	if err != nil {
		k.Fatal(err)
	}
}

func (k *keeper) mount(name, text string) {
	name = filepath.Join(k.secrets, name)
	k.must(errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)))
}

// run expects a report with this reason, and decodes its result.
func (k *keeper) run(command string, task, result any, reason string) mover.Report {
	k.Helper()
	store, _ := json.Marshal(k.store)
	text, _ := json.Marshal(task)
	file := filepath.Join(k.TempDir(), "report")
	c, err := Parse(flag.NewFlagSet("", flag.ContinueOnError), []string{command, "--store", string(store), "--task", string(text), "--secrets", k.secrets, "--report", file})
	k.must(err)
	c.Log = slog.New(slog.DiscardHandler)
	Run(k.Context(), c)
	written, _ := os.ReadFile(file)
	report, ok := mover.ParseReport(string(written))
	if !ok || report.Reason != reason {
		k.Fatalf("%s: %s; want the reason %q", command, written, reason)
	}
	if result != nil {
		k.must(report.Decode(result))
	}
	return report
}

// write changes the volume, and returns where.
func (k *keeper) write(off, length uint64) block.Set {
	seedtest.Fill(k.data[off:off+length], k.random)
	return block.Set{{Off: off, Len: length}}
}

func (k *keeper) cut(s movertest.Snapshot) mover.Upload {
	s.Data = k.data
	seq := k.volume.Add(s)
	return mover.Upload{Series: "s", Point: fmt.Sprint("p", seq), Address: k.volume.Address, VolumeUID: "u", Size: keptSize,
		Bases:  []string{fmt.Sprint("p", seq-1)},
		Origin: backups.Origin{Volume: "pvc-1", Epoch: 1, Seq: seq, Claim: v1alpha1.BackupClaim{Namespace: "shop", Name: "data"}}}
}

// upload also compares the backup with the volume.
func (k *keeper) upload(task mover.Upload) (found mover.Described) {
	k.Helper()
	k.run(mover.CommandUpload, task, &found, "")
	keys, err := series.ParseKeys(series.KeyText{Private: k.identity})
	k.must(err)
	s, err := series.New(k.bucket, task.Series, series.Options{Keys: keys})
	k.must(err)
	reader, err := s.Open(k.Context(), task.Point, "")
	k.must(err)
	got := make([]byte, keptSize)
	k.must(reader.ReadAt(k.Context(), got, 0))
	if !bytes.Equal(got, k.data) {
		k.Fatalf("%s differs from its snapshot", task.Point)
	}
	return found
}

func TestKeep(t *testing.T) {
	server := s3test.Start(t, s3test.Versity)
	for name, test := range map[string]func(*keeper){
		"probe": (*keeper).testProbe, "base": (*keeper).testBase, "damage": (*keeper).testDamage,
		"lost key": (*keeper).testLostKey, "deletion": (*keeper).testDeletion,
	} {
		t.Run(name, func(t *testing.T) { test(newKeeper(t, server)) })
	}
}

func (k *keeper) testProbe() {
	var found mover.Probed
	if k.run(mover.CommandProbe, nil, &found, ""); !found.ConditionalWrites {
		k.Error("no conditional writes")
	}
	good := k.store
	for want, change := range map[string]func(){
		"Object Lock": func() { k.store.LockDays = 1 },
		"recipient 1": func() { k.store.Recipients = []string{"age1short"} },
		"no-such":     func() { k.store.Bucket = "no-such" },
	} {
		change()
		if r := k.run(mover.CommandProbe, nil, nil, mover.ReasonInvalid); !strings.Contains(r.Message, want) {
			k.Errorf("%q lacks %q", r.Message, want)
		}
		k.store = good
	}
	k.mount("store/"+v1alpha1.KeySecretAccessKey, "wrong")
	k.run(mover.CommandProbe, nil, nil, mover.ReasonDenied)
	k.must(os.RemoveAll(filepath.Join(k.secrets, "store")))
	if r := k.run(mover.CommandProbe, nil, nil, mover.ReasonInvalid); !strings.Contains(r.Message, "Secret credentials is missing") {
		k.Error(r.Message)
	}
}

// testBase: only a base from the same history is trusted. In the other cases the list lacks a change.
func (k *keeper) testBase() {
	first := k.cut(movertest.Snapshot{Written: k.write(0, keptSize)})
	if found := k.upload(first); found.Read != keptSize || found.Claim != "shop/data" || found != k.upload(first) {
		k.Errorf("the first backup, and its repetition: %+v", found)
	}
	if found := k.upload(k.cut(movertest.Snapshot{Written: k.write(1<<20, 64<<10)})); found.Read != 64<<10 || found.Sent > 128<<10 {
		k.Errorf("an increment: %+v", found)
	}
	for i, distrust := range []func(*mover.Upload){
		func(t *mover.Upload) { t.Full = true },
		func(t *mover.Upload) { t.Bases = []string{"unknown"} }, // the points are of a clone of the cluster
		func(t *mover.Upload) { t.Origin.Epoch, t.LostEpoch = 2, 2 },
		func(t *mover.Upload) { t.Origin.Epoch, t.VolumeUID = 2, "other" },
	} {
		k.write(uint64(i)<<20, 8<<10)
		task := k.cut(movertest.Snapshot{})
		distrust(&task)
		if found := k.upload(task); found.Sent > 128<<10 {
			k.Errorf("case %d sends what the bucket has: %+v", i, found)
		}
	}
	k.write(7<<19, 8<<10)
	k.upload(k.cut(movertest.Snapshot{NoList: true}))

	other := k.cut(movertest.Snapshot{})
	other.Point = first.Point
	k.run(mover.CommandUpload, other, nil, mover.ReasonFailed)
	other.Point, other.Origin.Seq = "gone", 99
	k.run(mover.CommandUpload, other, nil, mover.ReasonSource)
}

func (k *keeper) testDamage() {
	var found mover.Described
	k.run(mover.CommandUpload, k.cut(movertest.Snapshot{Written: k.write(0, keptSize), Damaged: block.Extent{Len: 512}}), &found, "")
	if found.Lost == 0 || found.Lost > 256<<10 {
		k.Errorf("with a damaged sector: %+v", found)
	}
	if found = k.upload(k.cut(movertest.Snapshot{})); found.Lost != 0 {
		k.Errorf("after the replicas have healed: %+v", found)
	}
}

func (k *keeper) testLostKey() {
	k.upload(k.cut(movertest.Snapshot{Written: k.write(0, 1<<20)}))
	k.mount("cluster/seed", peer.NewKey())
	next := k.cut(movertest.Snapshot{Written: k.write(0, 8<<10)})
	k.run(mover.CommandUpload, next, nil, mover.ReasonKey)
	k.mount("identity/key.txt", "# a comment\r\n"+k.identity+"\r\n")
	k.upload(next)
	k.must(os.RemoveAll(filepath.Join(k.secrets, "identity")))
	k.upload(k.cut(movertest.Snapshot{Written: k.write(0, 8<<10)}))
}

func (k *keeper) testDeletion() {
	maintain := func(t mover.Maintain) bool {
		var done mover.Maintained
		t.Series, t.Full = "s", true
		k.run(mover.CommandMaintain, t, &done, "")
		return done.Settled
	}
	point := mover.Describe{Series: "s", Point: "p1"}
	if k.run(mover.CommandDescribe, point, nil, mover.ReasonNotFound); !maintain(mover.Maintain{Delete: []string{"p1"}}) {
		k.Error("a series that does not exist is not settled")
	}
	upload := k.cut(movertest.Snapshot{Written: k.write(0, 1<<20)})
	k.upload(upload)
	k.run(mover.CommandUpload, mover.Upload{Series: "s", Point: "p1"}, nil, "")
	if maintain(mover.Maintain{Delete: []string{"p1"}, Final: true}) {
		k.Error("settled before keepDeleted has passed")
	}
	// A restored Backup object must not become ready with a point that is about to expire.
	k.run(mover.CommandUpload, upload, nil, mover.ReasonNotFound)
	k.run(mover.CommandUpload, mover.Upload{Series: "s", Point: "p1"}, nil, mover.ReasonNotFound)
	k.store.KeepDeleted = "0"
	if maintain(mover.Maintain{Hold: true, Final: true}) {
		k.Error("settled during a restore")
	}
	k.run(mover.CommandDescribe, point, nil, "")
	k.upload(k.cut(movertest.Snapshot{Written: k.write(0, 8<<10)}))
	if !maintain(mover.Maintain{Delete: []string{"p2"}, Final: true}) {
		k.Error("not settled, because the store's clock has not passed the last upload")
	}
	k.run(mover.CommandUpload, mover.Upload{Series: "s", Point: "p1"}, nil, mover.ReasonNotFound)
	for object, err := range bucket.All(k.Context(), k.bucket, "s/") {
		if err != nil || !strings.HasPrefix(object.Key, "s/manifests/") {
			k.Fatalf("left: %v, %v", object, err)
		}
	}
}

func TestUsage(t *testing.T) {
	for _, args := range []string{"", "probe", `nothing --store={"name":"a"}`, `probe --store={"name":"a"} more`, "probe --store=a"} {
		f := flag.NewFlagSet("", flag.ContinueOnError)
		f.SetOutput(io.Discard)
		if _, err := Parse(f, strings.Fields(args)); err == nil {
			t.Errorf("%q is accepted", args)
		}
	}
}
