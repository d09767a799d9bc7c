//go:build linux

package ganesha

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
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

// Ganesha's directories of records.
const currentRecords, oldRecords = "v4recov", "v4old"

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
	return next, writeGeneration(f, next)
}

func writeGeneration(f *os.File, generation uint32) error {
	if _, err := f.WriteAt(fmt.Appendf(nil, "%010d", generation), 0); err != nil {
		return err
	}
	return f.Sync()
}

// record is a directory by which Ganesha remembers a client. Its name is ADDRESS-(LENGTH:OWNER), and is
// split into nested directories if it is too long for one.
type record struct{ dir, path string }

func (s *Server) listRecords(dir string) (all []record) {
	dir = filepath.Join(s.stateDir(), dir)
	_ = fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error { // there is none at the first start
		if err == nil && entry.IsDir() && strings.HasSuffix(path, ")") {
			all = append(all, record{dir, path})
		}
		return err
	})
	return all
}

func (r record) markPath() string { return filepath.Join(r.dir, r.path, "reclaim_complete") }

// remove leaves the outer directories that another record shares.
func (r record) remove() error {
	err := os.RemoveAll(filepath.Join(r.dir, r.path))
	for outer := filepath.Dir(r.path); outer != "."; outer = filepath.Dir(outer) {
		_ = unix.Rmdir(filepath.Join(r.dir, outer))
	}
	return err
}

// moveMarked moves the record to dir, with a mark. If that fails, it stays for the next start.
func (r record) moveMarked(dir string) error {
	mark := record{dir, r.path}.markPath()
	if err := errors.Join(os.MkdirAll(filepath.Dir(mark), 0o700), os.WriteFile(mark, nil, 0o600)); err != nil {
		return err
	}
	return r.remove()
}

// clientID is empty for a client that is no node. Ganesha writes an owner in hex if it has a slash, as
// that of Linux has on a node with nfs.nfs4_unique_id.
func (r record) clientID() string {
	owner := strings.TrimSuffix(strings.ReplaceAll(r.path, "/", ""), ")")
	if _, digits, isHex := strings.Cut(owner, ":0x"); isHex {
		text, _ := hex.DecodeString(digits) // anything else has no ID
		owner = string(text)
	}
	_, id, _ := strings.Cut(owner, link.OwnerPrefix)
	return id
}

// keepUnreclaimed lets clients reclaim after a restart within a grace period, in which no lock was given
// away. Ganesha keeps the records in v4old until that period ends, but without the mark that lets a client
// reclaim. A record that has no mark now is deleted, so that all in v4old have had one.
func (s *Server) keepUnreclaimed() (err error) {
	for _, old := range s.listRecords(oldRecords) {
		if err := old.moveMarked(filepath.Join(s.stateDir(), currentRecords)); err != nil {
			s.Log.Warn("a client may lose its locks", "err", err) // a full share must start
		}
	}
	for _, r := range s.listRecords(currentRecords) {
		if _, missing := os.Lstat(r.markPath()); errors.Is(missing, os.ErrNotExist) {
			err = errors.Join(err, r.remove())
		}
	}
	return err
}

// forgetOthers deletes the records of clients that will not come back, each of which would make the
// grace period last in full. Call keepUnreclaimed first.
func (s *Server) forgetOthers(clients gate.Clients) (err error) {
	for _, r := range s.listRecords(currentRecords) {
		isPlain := s.Plain && strings.Contains(r.path, gate.PlainAddress.String()+"-")
		if !isPlain && clients[r.clientID()] == "" {
			err = errors.Join(err, r.remove())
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
