package backup

import (
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/sys/waittest"
)

func isManifest(key string) bool { return strings.Contains(key, "/manifests/") }

// race runs two calls, and holds the first conditional write of each until both have one. It returns the only winner.
func (s *site) race(loserError error, calls ...func() error) int {
	s.Helper()
	var arrived atomic.Int64
	both := make(chan struct{})
	release := sync.OnceFunc(func() { close(both) })
	s.proxy.SetFaults(func(r s3test.Request) s3test.Fault {
		if r.Conditional && isManifest(r.Key) {
			if arrived.Add(1) == 2 {
				release()
			}
			<-both
		}
		return s3test.Pass
	})
	results := make([]error, len(calls))
	var racers sync.WaitGroup
	for i, call := range calls {
		racers.Go(func() {
			results[i] = call()
			release()
		})
	}
	racers.Wait()
	winner := slices.Index(results, nil)
	if winner < 0 || !errors.Is(results[1-winner], loserError) {
		s.Fatalf("got %v, want one winner and %v", results, loserError)
	}
	return winner
}

func twoMovers(s *site) {
	s.backUp(s.open(), "p1")
	movers, requests := []*series.Series{s.open(), s.open()}, []series.Request{s.snapshot("a"), s.snapshot("b")}
	write := func(i int) func() error { return func() error { return errorOf(movers[i].Write(s.ctx, requests[i])) } }
	winner := s.race(series.ErrConflict, write(0), write(1))
	s.wantPoints("p1", requests[winner].Name)
	must(s.T, write(1-winner)())
	s.wantPoints("p1", requests[winner].Name, requests[1-winner].Name)
}

func twoPromotions(s *site) {
	s.want(errorOf(s.open().Write(s.ctx, s.ownedSnapshot("old", "p1"))), nil)
	owners := []string{"east", "west"}
	promote := func(owner string) func() error {
		cluster := s.open()
		return func() error { return errorOf(cluster.TakeOver(s.ctx, series.Takeover{Owner: owner, Force: true})) }
	}
	winner := s.race(series.ErrSuperseded, promote(owners[0]), promote(owners[1]))
	for _, loser := range []string{"old", owners[1-winner]} {
		s.want(errorOf(s.open().Write(s.ctx, s.ownedSnapshot(loser, "lost"))), series.ErrSuperseded)
	}
	s.want(errorOf(s.open().Write(s.ctx, s.ownedSnapshot(owners[winner], "p2"))), nil)
	s.wantPoints("p1", "p2")
}

// lateManifest: the old owner's manifest arrives when its number is taken, and again when that has been deleted.
func lateManifest(s *site) {
	for round, later := range []int{0, 10} {
		from, to := fmt.Sprint("owner", round), fmt.Sprint("owner", round+1)
		old, promoted := s.open(noRetries), s.open()
		write := func(by *series.Series, owner, name string) error {
			request := s.ownedSnapshot(owner, name)
			request.Keep = 1
			return errorOf(by.Write(s.ctx, request))
		}
		must(s.T, write(old, from, "kept-"+from))
		s.failIn(http.MethodPut, "manifests/", s3test.Delay)
		s.want(write(old, from, "late"), bucket.ErrUnavailable)
		s.proxy.SetFaults(nil)
		s.want(errorOf(promoted.TakeOver(s.ctx, series.Takeover{Owner: to, Force: true})), nil)
		for i := range later {
			must(s.T, write(promoted, to, fmt.Sprint("p", i)))
		}
		s.want(errorOf(promoted.Collect(s.ctx, 0)), nil)
		s.proxy.Deliver(s)
		s.want(write(old, from, "late"), series.ErrSuperseded)
	}
	s.wantPoints("kept-owner0", "kept-owner1", "p9")
}

func noConditionalWrites(s *site) {
	for i, fault := range []s3test.Fault{s3test.RefuseConditions, s3test.IgnoreConditions} {
		s.proxy.SetFaults(s3test.Always(fault))
		if features, err := bucket.Probe(s.ctx, s3test.Open(s.T, s.proxy.Config)); err != nil || features.ConditionalWrites {
			s.Fatalf("fault %d: the probe says %+v, %v", fault, features, err)
		}
		s.backUp(s.open(), fmt.Sprint("p", i))
	}
	s.proxy.SetFaults(s3test.Always(s3test.RefuseConditions))
	s.want(errorOf(s.open().TakeOver(s.ctx, series.Takeover{Owner: "east", Force: true})), bucket.ErrNoConditionalWrites)
	s.wantPoints("p0", "p1")
}

func lockFor(d time.Duration) func(*process) { return func(p *process) { p.options.Lock = d } }

// brokenInto: the intruder has all that the cluster has.
func brokenInto(s *site) {
	s.backUp(s.open(lockFor(time.Hour)), "p1", "p2")
	before := s.awaitQuietSecond()
	for i, key := range s.keys("") {
		s.want(s.direct.Delete(s.ctx, key), bucket.ErrLocked)
		if i%2 == 0 {
			s.overwrite(key, []byte("ransom"))
		} else {
			s.remove(key)
		}
	}
	s.wantPoints("p1", "p2")

	intruder := s.open()
	must(s.T, intruder.Delete(s.ctx, "p1", "p2"))
	s.want(errorOf(intruder.Expire(s.ctx, 0)), nil)
	waittest.For(s.T, "the intruder to reach the locks", func() bool {
		collected, err := intruder.Collect(s.ctx, series.NoGrace)
		must(s.T, err)
		return collected.Locked >= 2
	})
	s.wantPoints()
	s.overwrite(seriesName+"/manifests/999999999999", []byte("ransom"))
	s.want(errorOf(s.open().State(s.ctx)), series.ErrDamaged)

	if s.server.Kind == s3test.Versity { // it changes the time of a version when that gets a successor
		return
	}
	rescued := newSite(s.T, s.server, s3test.BucketOptions{})
	rescued.key, rescued.points = s.key, s.points
	s.copyAsOf(before, rescued)
	rescued.wantPoints("p1", "p2")
}

// awaitQuietSecond returns a time of the store that is after all writes so far, and before all later ones.
func (s *site) awaitQuietSecond() time.Time {
	quiet := time.Now().Truncate(time.Second).Add(time.Second)
	waittest.For(s.T, "the store's clock", func() bool {
		page, err := s.direct.List(s.ctx, bucket.ListOptions{Limit: 1})
		must(s.T, err)
		return page.Now.After(quiet)
	})
	return quiet
}

// copyAsOf runs the command of docs/s3.md.
func (s *site) copyAsOf(when time.Time, to *site) {
	if _, err := exec.LookPath("rclone"); err != nil {
		s.Skip("rclone is not installed: run make setup")
	}
	from := s.config
	cmd := exec.CommandContext(s.ctx, "rclone", "copy", fmt.Sprintf(`s3,version_at="%s":%s/%s`, when.UTC().Format(time.RFC3339), from.Bucket, from.Prefix),
		fmt.Sprintf("s3:%s/%s", to.config.Bucket, to.config.Prefix))
	cmd.Env = []string{"HOME=" + s.TempDir(), "RCLONE_CONFIG_S3_TYPE=s3", "RCLONE_S3_PROVIDER=Other", "RCLONE_S3_ENDPOINT=" + from.Endpoint,
		"RCLONE_S3_REGION=" + s3test.Region, "RCLONE_S3_ACCESS_KEY_ID=" + from.Credentials.AccessKeyID, "RCLONE_S3_SECRET_ACCESS_KEY=" + from.Credentials.SecretAccessKey}
	if out, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("rclone: %v\n%s", err, out)
	}
}

// locksEnd: renewed locks hold, and the space of the other objects comes back.
func locksEnd(s *site) {
	mover := s.open(lockFor(5 * time.Second))
	s.backUp(mover, "p1")
	s.volume = nil
	s.grow(1 << 20)
	s.backUp(mover, "p2")
	must(s.T, mover.Delete(s.ctx, "p1"))
	s.want(errorOf(mover.Expire(s.ctx, 0)), nil)
	must(s.T, s.open(lockFor(time.Hour)).RenewLocks(s.ctx))
	s.collectUntil(1)
	for _, key := range s.keys("parts/") {
		s.want(s.direct.Delete(s.ctx, key), bucket.ErrLocked)
	}
	s.wantPoints("p2")
}

// hiddenTakeover: delete markers must not let the old owner take the numbers of the new one.
func hiddenTakeover(s *site) {
	old := s.open(lockFor(time.Hour))
	s.want(errorOf(old.Write(s.ctx, s.ownedSnapshot("old", "p1"))), nil)
	promoted, before := s.open(lockFor(time.Hour)), len(s.keys("manifests/"))
	var held atomic.Bool
	arrived, resume, result := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	release := sync.OnceFunc(func() { close(resume) })
	defer release()
	s.proxy.SetFaults(func(r s3test.Request) s3test.Fault {
		if r.Conditional && isManifest(r.Key) && held.CompareAndSwap(false, true) {
			close(arrived)
			<-resume
		}
		return s3test.Pass
	})
	request := s.ownedSnapshot("old", "p2")
	go func() { result <- errorOf(old.Write(s.ctx, request)) }() // ends after release
	select {
	case <-arrived:
	case err := <-result:
		s.Fatalf("the write ended before its manifest: %v", err)
	}
	s.want(errorOf(promoted.TakeOver(s.ctx, series.Takeover{Owner: "new", Force: true})), nil)
	for _, key := range s.keys("manifests/")[before:] {
		s.remove(key)
	}
	release()
	s.want(<-result, series.ErrSuperseded)
	s.wantPoints("p1")
}
