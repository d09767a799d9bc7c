//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"sync/atomic"
	"testing"
	"time"
)

// vmPatience is how long anything may take on an emulated CPU.
const vmPatience = 10 * time.Minute

// Record n of a ledger is 4 KiB of its number. The writer prints how many records are flushed.
// It is Perl, which the image has: a shell would start a process for each write.
const (
	ledgerWriter = `use IO::Handle; use Fcntl; $| = 1; ($n, @dirs) = @ARGV;
		for (@dirs) { sysopen(my $f, "$_/ledger", O_WRONLY | O_CREAT) or die "$_: $!"; sysseek($f, $n * 4096, 0); push @files, $f }
		until (-e "/tmp/stop") {
			for (@files) { syswrite($_, sprintf("%07d\n", $n) x 512) == 4096 && $_->sync or die "record $n: $!" }
			print ++$n, "\n";
		}
		unlink "/tmp/stop"`
	ledgerChecker = `($count, @dirs) = @ARGV; $lost = 0;
		for $dir (@dirs) {
			open($f, "-|", "dd if=$dir/ledger iflag=direct bs=1M status=none");
			for (0 .. $count - 1) { read($f, $record, 4096); $lost++ if $record ne sprintf("%07d\n", $_) x 512 }
		}
		print $lost`
)

// ledger writes and flushes numbered records in /data and /log of a pod, and remembers outside
// of the cluster how many were flushed.
type ledger struct {
	ns      string
	flushed atomic.Int64
	abandon context.CancelFunc // ends kubectl, which would wait long for a node that is gone
	ended   chan error
}

// start continues the ledger in a pod, and returns when it has written.
func (l *ledger) start(t *testing.T, pod string) {
	t.Helper()
	var ctx context.Context
	ctx, l.abandon = context.WithCancel(t.Context())
	cmd := exec.CommandContext(ctx, "kubectl", "-n", l.ns, "exec", pod, "--", "perl", "-e", ledgerWriter, fmt.Sprint(l.flushed.Load()), "/data", "/log")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	ended := make(chan error, 1)
	l.ended = ended
	go func() {
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			if n, err := strconv.ParseInt(lines.Text(), 10, 64); err == nil {
				l.flushed.Store(n)
			}
		}
		if err := cmd.Wait(); err != nil {
			ended <- fmt.Errorf("the writer in %s/%s: %w: %s", l.ns, pod, err, &stderr)
		}
		close(ended)
	}()
	l.progress(t, 20)
}

// progress waits for more flushed records.
func (l *ledger) progress(t *testing.T, more int64) {
	t.Helper()
	want := l.flushed.Load() + more
	must(t, poll(vmPatience, 20*time.Millisecond, func() error {
		select {
		case err := <-l.ended:
			t.Fatalf("the writer ended early: %v", err)
		default:
		}
		if n := l.flushed.Load(); n < want {
			return fmt.Errorf("%d records are flushed in %s, want %d", n, l.ns, want)
		}
		return nil
	}))
}

// stop ends the writer, which must have seen no error.
func (l *ledger) stop(t *testing.T, pod string) {
	t.Helper()
	sh(t, l.ns, pod, "touch /tmp/stop")
	must(t, <-l.ended)
}

// check reads all flushed records past the page cache.
func (l *ledger) check(t *testing.T, pod string) {
	t.Helper()
	flushed := fmt.Sprint(l.flushed.Load())
	if lost := kubectl(t, "-n", l.ns, "exec", pod, "--", "perl", "-e", ledgerChecker, flushed, "/data", "/log"); lost != "0" {
		t.Fatalf("%s of 2 × %s flushed records are lost in %s", lost, flushed, l.ns)
	}
}
