//go:build linux

package share

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Several callers on each of two nodes use the same files, while connections break and the server crashes.
func TestSharedFilesThroughFailures(t *testing.T) {
	long(t)
	t.Parallel()
	s, w := newShare(t), new(wire)
	nodes := []*client{s.mountOver(w, "a"), s.mountOver(w, "b")}
	nodes[0].write("blocks", "")
	const span, block = 40 * time.Second, 70_000
	var lines [4]int
	var wg sync.WaitGroup
	w.flaky.Store(true)
	for n, c := range nodes {
		var steps []func() error
		for id := 2 * n; id < 2*n+2; id++ {
			log, blocks := c.open("log", os.O_RDWR|os.O_CREATE|os.O_APPEND), c.open("blocks", os.O_RDWR)
			defer log.Close()
			defer blocks.Close()
			steps = append(steps, func() error {
				return whileLocked(log, func() error { lines[id]++; _, err := fmt.Fprintln(log, id, lines[id]); return err })
			}, func() error {
				return whileLocked(blocks, func() error { return replaceUniform(blocks, block) })
			})
		}
		reader := c.open("blocks", os.O_RDONLY)
		defer reader.Close()
		steps = append(steps, func() error {
			time.Sleep(time.Millisecond)
			_, err := unix.Pread(int(reader.Fd()), make([]byte, block), 0)
			return err
		})
		wg.Go(func() { c.together(span, steps...) })
	}
	for _, fail := range []func(){s.crash, s.killGanesha, s.crash, s.crash} {
		time.Sleep(span / 6)
		fail()
	}
	wg.Wait()
	w.flaky.Store(false)
	text, err := os.ReadFile(s.files + "/log")
	must(t, err)
	var seen [4]int
	for line := range bytes.Lines(text) {
		var id, number int
		if _, err := fmt.Sscan(string(line), &id, &number); err != nil || number != seen[id]+1 {
			t.Fatalf("%q after %v", line, seen)
		}
		seen[id]++
	}
	if seen != lines {
		t.Errorf("the log has %v lines of %v", seen, lines)
	}
	t.Log("lines:", lines)
}

func whileLocked(f *os.File, do func() error) error {
	time.Sleep(rand.N(5 * time.Millisecond))
	if err := lock(f, unix.F_OFD_SETLKW, unix.F_WRLCK); err != nil {
		return err
	}
	return errors.Join(do(), lock(f, unix.F_OFD_SETLK, unix.F_UNLCK), f.Sync()) // the unlock sends the writes, and hides their errors
}

// replaceUniform expects that all bytes of a file are the same, and tell its size.
func replaceUniform(f *os.File, unit int) error {
	text := make([]byte, 5*unit)
	n, err := unix.Pread(int(f.Fd()), text, 0)
	if err != nil || n != int(text[0])*unit || bytes.Count(text[:n], text[:1]) != n {
		return fmt.Errorf("%d bytes, of which %d are %d: %w", n, bytes.Count(text[:n], text[:1]), text[0], err)
	}
	value := 1 + rand.N(4)
	return errors.Join(f.Truncate(int64(rand.N(value*unit))), writeAt(f, string(bytes.Repeat([]byte{byte(value)}, value*unit)), 0))
}
