//go:build linux

package ganesha

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/share/gate"
	"github.com/cask-storage/cask/internal/share/link"
)

// The files in the state directory, besides Ganesha's.
const (
	generationFile = "generation" // also the lock
	spareFile      = "spare"
	spareSize      = 4 << 20
)

// lockState waits until no other server uses the volume. Two pods on one node can both mount it.
func (s *Server) lockState() (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(s.stateDir(), generationFile), os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("an earlier server still has the volume: %w", err), f.Close())
	}
	return f, nil
}

// nextGeneration overwrites the counter in place, which works on a full volume. The clock keeps it
// rising when the volume goes back to a snapshot.
func nextGeneration(f *os.File, now time.Time) (uint32, error) {
	text := make([]byte, 10)
	n, _ := f.ReadAt(text, 0)
	last, _ := strconv.ParseUint(string(text[:n]), 10, 32) // a new file is empty
	next := max(uint32(last)+1, uint32(now.Unix()))
	if _, err := f.WriteAt(fmt.Appendf(nil, "%010d", next), 0); err != nil {
		return 0, err
	}
	return next, f.Sync()
}

// keepUnreclaimed lets clients reclaim after a restart within a grace period, in which no lock was given
// away. Ganesha keeps the records in v4old until that period ends, but without the mark that lets a client
// reclaim. A record that has no mark now is deleted, so that all in v4old have had one.
func (s *Server) keepUnreclaimed() error {
	const record, mark = "*)", "reclaim_complete"
	current := filepath.Join(s.stateDir(), "v4recov")
	old, err := filepath.Glob(filepath.Join(s.stateDir(), "v4old", record))
	for _, path := range old {
		kept := filepath.Join(current, filepath.Base(path))
		if err := errors.Join(os.MkdirAll(kept, 0o700), os.WriteFile(filepath.Join(kept, mark), nil, 0o600), os.RemoveAll(path)); err != nil {
			s.Log.Warn("a client may lose its locks", "err", err) // a full share must start
		}
	}
	all, _ := filepath.Glob(filepath.Join(current, record))
	for _, path := range all {
		if _, missing := os.Lstat(filepath.Join(path, mark)); errors.Is(missing, os.ErrNotExist) {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}

// forgetOthers deletes the records of clients that will not come back, each of which would make the
// grace period last in full. A record is a directory with the name of its client.
func (s *Server) forgetOthers(clients gate.Clients) error {
	records, err := filepath.Glob(filepath.Join(s.stateDir(), "v4*", "*"))
	for _, path := range records {
		keep := s.Plain && strings.Contains(filepath.Base(path), gate.PlainAddress.String()+"-")
		if _, id, ours := strings.Cut(filepath.Base(path), link.OwnerPrefix); ours {
			keep = keep || clients[strings.TrimSuffix(id, ")")] != ""
		}
		if !keep {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}

// pinFileSystemID keeps file handles valid when the device number changes. Ganesha puts the UUID
// into them if libblkid knows one, and otherwise that number. libblkid believes its cache when it may
// not open the device. It returns the setting that names the cache.
func (s *Server) pinFileSystemID() (string, error) {
	var st unix.Stat_t
	if err := unix.Stat(s.Dir, &st); err != nil {
		return "", err
	}
	const node = "/dev/cask-share"
	if err := unix.Mknod(node, unix.S_IFBLK, int(st.Dev)); err != nil && !errors.Is(err, os.ErrExist) {
		return "", fmt.Errorf("create %s, which needs the capability MKNOD: %w", node, err)
	}
	id := sha256.Sum256([]byte(s.Volume))
	cache := filepath.Join(s.RunDir, "blkid.tab")
	line := fmt.Sprintf("<device DEVNO=\"%#x\" TIME=\"0.0\" UUID=\"%x-%x-%x-%x-%x\" TYPE=\"xfs\">%s</device>\n", st.Dev, id[:4], id[4:6], id[6:8], id[8:10], id[10:16], node)
	return "BLKID_FILE=" + cache, os.WriteFile(cache, []byte(line), 0o600)
}

// releaseSpare frees space for the records of clients, without which they could not reclaim.
func (s *Server) releaseSpare() { _ = os.Truncate(filepath.Join(s.stateDir(), spareFile), 0) } // there may be none yet

// reserveSpare takes what it can get of that space.
func (s *Server) reserveSpare() {
	f, err := os.OpenFile(filepath.Join(s.stateDir(), spareFile), os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return
	}
	defer f.Close()
	for size := int64(spareSize); size >= spareSize/16 && unix.Fallocate(int(f.Fd()), 0, 0, size) != nil; {
		size -= spareSize / 16
	}
}
