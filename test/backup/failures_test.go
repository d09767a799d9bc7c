package backup

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/block"
)

var outages = []s3test.Fault{s3test.Cut, s3test.Truncate, s3test.TruncateCleanly, s3test.Busy, s3test.NoBackend, s3test.WebPage}

func TestFailures(t *testing.T) {
	plain := map[string]func(*site){
		"mover killed": moverKilled, "store full": storeFull, "store away": storeAway, "answer lost": answerLost,
		"part damaged": partDamaged, "index and manifest damaged": metadataDamaged,
		"store away during a restore": storeAwayDuringRestore, "deleted during a restore": deletedDuringRestore,
		"wrong clock": wrongClock, "wrong credentials": wrongCredentials, "wrong key": wrongKey, "short pages": shortPages,
		"two movers": twoMovers, "two promotions": twoPromotions, "late manifest": lateManifest, "no conditional writes": noConditionalWrites,
		"random": randomFaults,
	}
	locked := map[string]func(*site){
		"broken into": brokenInto, "locks end": locksEnd, "hidden takeover": hiddenTakeover,
		"two promotions": twoPromotions, "late manifest": lateManifest, "random": randomFaults,
	}
	versioned := map[string]func(*site){"two promotions": twoPromotions, "late manifest": lateManifest, "random": randomFaults}
	s3test.Each(t, func(t *testing.T, server *s3test.Server) {
		for name, test := range plain {
			t.Run("plain/"+name, func(t *testing.T) { test(newSite(t, server, s3test.BucketOptions{})) })
		}
		for name, test := range versioned {
			t.Run("versioned/"+name, func(t *testing.T) { test(newSite(t, server, s3test.BucketOptions{Versioning: true})) })
		}
		for name, test := range locked {
			t.Run("locked/"+name, func(t *testing.T) { test(newSite(t, server, s3test.BucketOptions{Locking: true})) })
		}
	})
}

// collectUntil collects without grace until the series has that many parts. The store's clock counts whole seconds.
func (s *site) collectUntil(parts int) {
	s.Helper()
	waittest.NoError(s.T, func() error {
		s.want(errorOf(s.open().Collect(s.ctx, series.NoGrace)), nil)
		if left := s.keys("parts/"); len(left) != parts {
			return fmt.Errorf("the bucket has the parts %q, want %d", left, parts)
		}
		return nil
	})
}

func moverKilled(s *site) {
	s.backUp(s.open(), "p1")
	ctx, kill := context.WithCancel(s.ctx)
	defer kill()
	s.proxy.SetFaults(func(r s3test.Request) s3test.Fault {
		if r.Method == http.MethodPut && isManifest(r.Key) {
			kill()
			return s3test.Cut
		}
		return s3test.Pass
	})
	request := s.snapshot("p2")
	s.want(errorOf(s.open().Write(ctx, request)), context.Canceled)
	s.wantPoints("p1")
	if collected, err := s.open().Collect(s.ctx, 0); err != nil || collected.Objects > 0 || len(s.keys("parts/")) != 2 {
		s.Fatalf("got %+v, %v; want that the young part stays", collected, err)
	}
	s.collectUntil(1)
	s.want(errorOf(s.open().Write(s.ctx, request)), nil)
	s.wantPoints("p1", "p2")
}

func storeFull(s *site) {
	s.backUp(s.open(), "p1")
	request := s.snapshot("p2")
	request.Keep = 1
	for _, directory := range []string{"parts/", "index/", "manifests/"} {
		s.failIn(http.MethodPut, directory, s3test.Full)
		s.want(errorOf(s.open().Write(s.ctx, request)), bucket.ErrFull)
		s.wantPoints("p1")
	}
	s.want(errorOf(s.open().Write(s.ctx, request)), nil)
	s.wantPoints("p2")
}

// storeAway begins an outage at each request of the maintenance in turn. It must delete nothing that is needed, and
// find no damage.
func storeAway(s *site) {
	s.backUp(s.open(), "p1", "p2")
	for start, reached := int64(0), true; reached; start++ {
		var count atomic.Int64
		fault := outages[s.random.IntN(len(outages))]
		s.proxy.SetFaults(func(s3test.Request) s3test.Fault {
			if count.Add(1) > start {
				return fault
			}
			return s3test.Pass
		})
		mover := s.open(noRetries)
		report, err := mover.Verify(s.ctx, 1)
		if err == nil {
			_, err = mover.Collect(s.ctx, series.NoGrace)
		}
		if err != nil && !errors.Is(err, bucket.ErrUnavailable) || len(report.DamagedObjects)+report.DamagedManifests > 0 {
			s.Fatalf("fault %d from request %d: got %+v, %v", fault, start, report, err)
		}
		reached = count.Load() > start
		if testing.Short() {
			start += s.random.Int64N(6)
		}
	}
	s.wantPoints("p1", "p2")
}

func answerLost(s *site) {
	var names []string
	for _, fault := range []s3test.Fault{s3test.LoseAnswer, s3test.SendTwice} {
		for _, directory := range []string{"manifests/", "parts/", "index/"} {
			names = append(names, fmt.Sprint("p", len(names)))
			request := s.snapshot(names[len(names)-1])
			s.failIn(http.MethodPut, directory, fault)
			_, err := s.open(noRetries).Write(s.ctx, request)
			if fault == s3test.LoseAnswer && directory != "manifests/" {
				s.want(err, bucket.ErrUnavailable)
				s.proxy.SetFaults(nil)
				_, err = s.open().Write(s.ctx, request)
			}
			must(s.T, err)
		}
	}
	s.wantPoints(names...)
}

func partDamaged(s *site) {
	s.backUp(s.open(), "first")
	for name, spoil := range map[string]func(key string){
		"gone":      s.remove,
		"flipped":   func(key string) { s.damage(key, flipBit) },
		"truncated": func(key string) { s.damage(key, func(data []byte) []byte { return data[:len(data)/2] }) },
	} {
		before := s.keys("parts/")
		s.backUp(s.open(), name)
		part := slices.DeleteFunc(s.keys("parts/"), func(key string) bool { return slices.Contains(before, key) })[0]
		spoil(part)
		lost := s.wantRest(name)
		report, err := s.open().Verify(s.ctx, 1)
		if err != nil || !slices.Equal(report.DamagedObjects, []string{part}) || len(report.Damage) != 1 || report.Damage[0].Point != name {
			s.Fatalf("%s: got %+v, %v; want damage of that point by %s", name, report, err, part)
		}
		if named := report.Damage[0].Ranges; named.Common(lost).Bytes() != lost.Bytes() {
			s.Errorf("%s: verify names %v, but the restore lacks %v", name, named, lost)
		}
		// The volume reports no change, and the next backup must still be whole.
		s.points["after-"+name] = s.points[name]
		s.want(errorOf(s.open().Write(s.ctx, series.Request{Name: "after-" + name, Members: []series.Source{{
			Member: series.Member{Size: uint64(len(s.volume))}, Data: s.points[name],
			Changed: func(point series.Point, _ series.Member) series.Lister {
				if point.Name != name {
					return nil
				}
				return listOf(nil)
			},
		}}})), nil)
		s.wantContent(s.open(), "after-"+name)
		must(s.T, s.open().Delete(s.ctx, name))
		s.want(errorOf(s.open().Expire(s.ctx, 0)), nil)
	}
	s.wantContent(s.open(), "first")
}

func listOf(extents block.Set) series.Lister {
	return func(context.Context, uint64) (block.Set, uint64, error) { return extents, 0, nil }
}

func metadataDamaged(s *site) {
	s.backUp(s.open(), "p1", "p2")
	manifests := s.keys("manifests/")
	s.damage(manifests[len(manifests)-1], flipBit)
	index := slices.DeleteFunc(s.keys("index/"), func(key string) bool { return strings.HasSuffix(key, ".copy") })
	s.remove(index[0])
	s.damage(index[1], flipBit)
	s.wantPoints("p1", "p2")
	if report, err := s.open().Verify(s.ctx, 1); err != nil || report.Repaired != 2 || report.DamagedManifests != 1 || len(report.Damage) > 0 {
		s.Fatalf("got %+v, %v; want two repairs and one manifest", report, err)
	}
	for _, key := range index {
		s.remove(key + ".copy")
	}
	s.backUp(s.open(), "p3")
	s.wantPoints("p1", "p2", "p3")
}

func storeAwayDuringRestore(s *site) {
	s.backUp(s.open(), "p1")
	for _, directory := range []string{"index/", "parts/"} {
		from := s.open(noRetries)
		for _, fault := range outages {
			s.failIn(http.MethodGet, directory, fault)
			if _, err := s.read(from, "p1"); !errors.Is(err, bucket.ErrUnavailable) || errors.Is(err, block.ErrMedium) {
				s.Fatalf("fault %d in %s: got %v, want an outage and no damage", fault, directory, err)
			}
		}
		s.proxy.SetFaults(nil)
		s.wantContent(from, "p1")
	}
}

func deletedDuringRestore(s *site) {
	other := s.open()
	s.backUp(other, "p1")
	s.volume = nil
	s.grow(1 << 20)
	s.backUp(other, "p2")
	slow, err := s.open().Open(s.ctx, "p1", "")
	must(s.T, err)

	must(s.T, other.Delete(s.ctx, "p1"))
	s.want(errorOf(other.Expire(s.ctx, time.Hour)), nil)
	s.want(errorOf(other.Collect(s.ctx, series.NoGrace)), nil)
	s.wantPoints("p1", "p2")

	s.want(errorOf(other.Expire(s.ctx, 0)), nil)
	s.collectUntil(1)
	s.want(slow.ReadAt(s.ctx, make([]byte, slow.Size()), 0), series.ErrNoPoint)
	s.wantPoints("p2")
}

func wrongClock(s *site) {
	for i, offset := range []time.Duration{1e5 * time.Hour, 0, -1e5 * time.Hour} {
		request := s.snapshot(fmt.Sprint("p", i))
		request.Time, request.Keep = time.Now().Add(offset), 2
		s.want(errorOf(s.open().Write(s.ctx, request)), nil)
	}
	s.wantPoints("p1", "p2")
	synctest.Test(s.T, func(t *testing.T) { // its clock begins in the year 2000
		late := *s
		late.T, late.ctx = t, t.Context()
		mover := late.open(noRetries)
		late.want(errorOf(mover.Write(late.ctx, late.snapshot("p3"))), bucket.ErrClockSkew)
		late.want(errorOf(mover.Collect(late.ctx, series.NoGrace)), bucket.ErrClockSkew)
	})
	s.wantPoints("p1", "p2")
}

// wrongCredentials: a series that cannot be read must not look like a new one.
func wrongCredentials(s *site) {
	s.backUp(s.open(), "p1")
	for class, change := range map[error]func(*process){
		bucket.ErrDenied:  func(p *process) { p.config.Credentials.SecretAccessKey += "x" },
		bucket.ErrInvalid: func(p *process) { p.config.Bucket = "absent" },
	} {
		mover := s.open(change)
		s.want(errorOf(mover.State(s.ctx)), class)
		s.want(errorOf(mover.Write(s.ctx, s.snapshot("p2"))), class)
		s.want(mover.Delete(s.ctx, "p1"), class)
	}
	s.wantPoints("p1")
}

func wrongKey(s *site) {
	withKeys := func(keys series.KeyText) *series.Series { return s.open(func(p *process) { p.keys = keys }) }
	cluster := series.KeyText{Recipients: []string{" " + s.key.Recipient().String() + "\r\n"}, Cluster: strings.Repeat("ab", 32)}
	s.backUp(withKeys(cluster), "p1")
	s.want(errorOf(withKeys(cluster).Verify(s.ctx, 1)), nil)
	s.want(errorOf(s.read(withKeys(cluster), "p1")), series.ErrKey)

	stranger := withKeys(series.KeyText{Private: newKey(s.T).String()})
	s.want(errorOf(s.read(stranger, "p1")), series.ErrKey)
	s.want(errorOf(stranger.Write(s.ctx, s.snapshot("p2"))), series.ErrKey)
	s.want(errorOf(stranger.Collect(s.ctx, series.NoGrace)), series.ErrKey)

	s.wantContent(withKeys(series.KeyText{Private: "# created: today\r\n" + s.key.String() + "\r\n"}), "p1")
	s.wantPoints("p1")
}

// paged is a store whose pages have two entries.
type paged struct{ bucket.Bucket }

func (p paged) List(ctx context.Context, options bucket.ListOptions) (bucket.Page, error) {
	options.Limit = 2
	return p.Bucket.List(ctx, options)
}

func shortPages(s *site) {
	keys, err := series.ParseKeys(series.KeyText{Private: s.key.String()})
	must(s.T, err)
	open := func(name string) *series.Series {
		opened, err := series.New(paged{s.direct}, name, series.Options{Keys: keys})
		must(s.T, err)
		return opened
	}
	names := []string{"vo", seriesName, seriesName + "-2", seriesName + ".3", seriesName + "4"}
	for _, name := range slices.Delete(slices.Clone(names), 1, 2) {
		s.backUp(open(name), "other")
	}
	points := []string{"p1", "p2", "p3", "p4", "p5"}
	for _, point := range points {
		s.backUp(open(seriesName), point)
	}
	if got, err := series.Names(s.ctx, paged{s.direct}); err != nil || !slices.Equal(got, names) {
		s.Errorf("got %q, %v; want %q", got, err, names)
	}
	if report, err := open(seriesName).Verify(s.ctx, 1); err != nil || len(report.DamagedObjects) > 0 || report.Objects < 2*len(points) {
		s.Errorf("got %+v, %v", report, err)
	}
	s.want(errorOf(open(seriesName).Collect(s.ctx, series.NoGrace)), nil)
	s.wantPoints(points...)
}
