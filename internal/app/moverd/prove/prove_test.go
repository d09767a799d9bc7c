package prove_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/moverd/prove"
	"github.com/cask-storage/cask/internal/app/moverd/task"
	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/rules/proof"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

// site is a volume, and a real bucket with its series. The movers have no private key at first.
type site struct {
	*testing.T

	input  task.Input
	bucket bucket.Bucket
	volume []byte
	key    string
}

func newSite(t *testing.T) *site {
	config := s3test.Start(t, s3test.Versity).NewBucket(t, s3test.BucketOptions{})
	key, err := age.GenerateX25519Identity()
	s := &site{T: t, bucket: s3test.Open(t, config), volume: make([]byte, 4<<20)}
	s.must(err)
	s.key = key.String()
	s.input = task.Input{Secrets: t.TempDir(), Log: slog.Default(), Store: mover.Store{Name: "s3", BackupStoreSpec: v1alpha1.BackupStoreSpec{
		Endpoint: config.Endpoint, Bucket: config.Bucket, Prefix: config.Prefix, Region: config.Region, Recipients: []string{key.Recipient().String()}}}}
	s.writeSecret(mover.CredentialsDir, v1alpha1.KeyAccessKeyID, config.Credentials.AccessKeyID)
	s.writeSecret(mover.CredentialsDir, v1alpha1.KeySecretAccessKey, config.Credentials.SecretAccessKey)
	s.writeSecret(mover.ClusterDir, mover.SeedFile, strings.Repeat("5a", 32))
	seedtest.Fill(s.volume[:1<<20], rand.NewPCG(1, 1))
	return s
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) writeSecret(dir, name, value string) {
	s.must(os.MkdirAll(filepath.Join(s.input.Secrets, dir), 0o700))
	s.must(os.WriteFile(filepath.Join(s.input.Secrets, dir, name), []byte(value), 0o600))
}

func (s *site) ReadAt(_ context.Context, p []byte, off uint64) error {
	copy(p, s.volume[off:])
	return nil
}

func (s *site) backUp(point string) {
	of, err := task.NewEnv(s.input).OpenSeries("v")
	s.must(err)
	_, err = of.Write(s.Context(), series.Request{Name: point, Members: []series.Source{{Member: series.Member{Size: uint64(len(s.volume))}, Data: s}}})
	s.must(err)
}

// run returns the reason of a mover's report, as the operator reads it.
func (s *site) run(command task.Command, t, result any) string {
	text, err := json.Marshal(t)
	s.must(err)
	s.input.Task = string(text)
	report, _ := mover.ParseReport(string(task.ReportOf(command(s.Context(), task.NewEnv(s.input))).Encode()))
	s.must(report.Decode(result))
	return report.Reason
}

func (s *site) expectDamage(permille int32, points []string, reason string, want ...string) {
	s.Helper()
	var result proof.Verification
	got := s.run(prove.Verify, proof.VerifyTask{Series: "v", Permille: permille, Points: points}, &result)
	damaged := slices.DeleteFunc(slices.Clone(points), func(p string) bool { return !result.Damaged.Has(slices.Index(points, p)) })
	if got != reason || !slices.Equal(damaged, want) || result.DamagedPoints != len(want) || (result.Detail == "") != (len(want) == 0) {
		s.Errorf("got %q and %v (%+v), want %q and %v", got, damaged, result, reason, want)
	}
}

func (s *site) listKeys(prefix string) (keys []string) {
	for o, err := range bucket.All(s.Context(), s.bucket, prefix) {
		s.must(err)
		keys = append(keys, o.Key)
	}
	return keys
}

func TestVerify(t *testing.T) {
	s := newSite(t)
	s.backUp("a")
	part := s.listKeys("v/parts/")[0]
	s.volume[2<<20] = 1
	s.backUp("b")
	s.expectDamage(proof.Whole, []string{"a", "b"}, "")
	s.expectDamage(1, []string{"a", "lost", "b"}, "", "lost")
	s.backUp("deleted") // and its Backup has come back with an older state of the cluster
	of, err := task.NewEnv(s.input).OpenSeries("v")
	s.must(err)
	s.must(of.Delete(t.Context(), "deleted"))
	s.expectDamage(1, []string{"a", "deleted"}, "", "deleted")

	data, err := s.bucket.Get(t.Context(), part, 64<<20)
	s.must(err)
	data[len(data)/2] ^= 1
	s.must(s.bucket.Delete(t.Context(), part))
	s.must(s.bucket.Put(t.Context(), part, data, bucket.PutOptions{}))
	s.expectDamage(proof.Whole, []string{"a", "b"}, "", "a", "b")
	s.backUp("healed")
	s.expectDamage(1, []string{"a", "b", "healed"}, "", "a", "b")

	for _, key := range s.listKeys("v/") {
		s.must(s.bucket.Delete(t.Context(), key))
	}
	s.expectDamage(1, []string{"healed"}, "", "healed")
	var result proof.Verification // a Replication names no points
	if s.run(prove.Verify, proof.VerifyTask{Series: "v", Permille: 1}, &result); result.DamagedPoints == 0 {
		t.Errorf("a series that is gone: %+v", result)
	}
	s.writeSecret(mover.CredentialsDir, v1alpha1.KeySecretAccessKey, "outdated")
	s.expectDamage(1, []string{"healed"}, mover.ReasonDenied)
}

// TestReportFits has the most points that a series can have, all damaged.
func TestReportFits(t *testing.T) {
	result := proof.Verification{Detail: strings.Repeat("x", 1000), DamagedPoints: series.MaxPoints}
	for i := range series.MaxPoints {
		result.Damaged = result.Damaged.With(i)
	}
	if report, _ := mover.ParseReport(string(task.ReportOf(result, nil).Encode())); report.Failed() {
		t.Error(report.Message)
	}
}

func TestCompare(t *testing.T) {
	s := newSite(t)
	s.backUp("a")
	s.writeSecret(mover.IdentityDir, v1alpha1.KeyIdentity, s.key)
	flip := func(at int) []byte { b := slices.Clone(s.volume); b[at] ^= 1; return b }
	for name, c := range map[string]struct {
		point    string
		restored []byte
		reason   string
		want     proof.Comparison
	}{
		"equal":             {"a", s.volume, "", proof.Comparison{Compared: 4 << 20}},
		"a bit of data":     {"a", flip(1<<19 + 5), "", proof.Comparison{Compared: 4 << 20, Differs: series.BlockSize, FirstAt: 1 << 19}},
		"a bit of a hole":   {"a", flip(3 << 20), "", proof.Comparison{Compared: 4 << 20, Differs: series.BlockSize, FirstAt: 3 << 20}},
		"the device ends":   {"a", s.volume[:3<<20], mover.ReasonFailed, proof.Comparison{}},
		"the point is gone": {"b", s.volume, proof.ReasonUnreadable, proof.Comparison{}},
	} {
		device := filepath.Join(t.TempDir(), "device")
		s.must(os.WriteFile(device, c.restored, 0o600))
		var got proof.Comparison
		if reason := s.run(prove.Compare, proof.CompareTask{Series: "v", Point: c.point, Device: device}, &got); reason != c.reason || got != c.want {
			t.Errorf("%s: got %q and %+v", name, reason, got)
		}
	}
}
