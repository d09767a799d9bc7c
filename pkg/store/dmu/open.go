//go:build caskzfs

package dmu

// #include <stdlib.h>
// #include "shim.h"
import "C"

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"github.com/cask-storage/cask/pkg/store"
)

// comment is in the pool's label. It says that the extent has a finished volume of this
// format. ZFS allows 31 characters.
const (
	commentPrefix = "cask volume v"
	comment       = commentPrefix + "1"
)

// label is what the extent's ZFS label says.
type label struct {
	pool    string
	comment string
	bytes   uint64 // the file needs at least this size
}

// finished reports whether the extent has a volume that Create has completed.
func (l label) finished() bool { return strings.HasPrefix(l.comment, commentPrefix) }

// Create makes a new, empty volume on an extent that is blank, or on which an earlier Create
// was interrupted. It refuses any other extent.
func Create(o Options) (*Store, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	if err := o.checkCreate(); err != nil {
		return nil, err
	}
	lock, err := unlockExtent(o)
	if err != nil {
		return nil, err
	}
	return startStore(o, lock, createPool)
}

// startStore creates or opens the volume on a locked extent. If ZFS suspends the pool meanwhile,
// it uses the extent and the C strings until the process ends, so they are not released.
func startStore(o Options, lock *lockedExtent, how func(Options, cStrings, *lockedExtent) (*Store, error)) (*Store, error) {
	if err := watchCalls(); err != nil {
		return nil, errors.Join(fmt.Errorf("extent %s: %w", o.Path, err), lock.Close())
	}
	c := newCStrings(o)
	s, err := how(o, c, lock)
	if errors.Is(err, store.ErrSuspended) {
		return nil, err
	}
	c.free()
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return s, nil
}

// callUnlessSuspended runs a call that would block forever if ZFS suspended the pool or got stuck.
// In that case it abandons the call, whose goroutine and thread end with the process.
func callUnlessSuspended(call func() C.int) C.int {
	before := C.cask_suspensions()
	done := make(chan C.int, 1)
	var in stuckDetector
	go func() { // ends with the call, or with the process
		defer in.end(in.begin())
		done <- call()
	}()
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	for {
		select {
		case e := <-done:
			return e
		case <-tick.C:
			if C.cask_suspensions() != before {
				return C.CASK_SUSPENDED
			}
			if in.checkStuck(extentIO()) {
				return C.CASK_STUCK
			}
		}
	}
}

// Open opens the volume on an extent. After a crash it replays the log, up to the last
// operation that was stable.
func Open(o Options) (*Store, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	lock, err := unlockExtent(o)
	if err != nil {
		return nil, err
	}
	return startStore(o, lock, importPool)
}

func createPool(o Options, c cStrings, lock *lockedExtent) (*Store, error) {
	size, err := lock.size()
	if err != nil {
		return nil, err
	}
	if size < MinExtent {
		return nil, fmt.Errorf("extent %s has %d bytes, at least %d are needed: %w", o.Path, size, MinExtent, store.ErrNoSpace)
	}
	if limit := o.maxMetaslabs() * largestMetaslab; size > limit {
		return nil, fmt.Errorf("extent %s has %d bytes, and the replica has memory for %d; raise its memory limit: %w", o.Path, size, limit, store.ErrNoSpace)
	}
	if err := wipeLabels(o, c, size); err != nil {
		return nil, err
	}
	if err := lock.newDataKey(o); err != nil {
		return nil, err
	}
	if e := initZFS(o); e != 0 {
		return nil, newExtentError("start ZFS for", o.Path, e)
	}
	e := callUnlessSuspended(func() C.int {
		return C.cask_create(c.pool, c.path, c.comment, C.cask_shape{size: C.uint64_t(o.Size), block_size: C.uint64_t(o.BlockSize),
			compress: C.int(slices.Index(compressions, o.Compression)), deduplicate: C._Bool(o.Deduplicate)})
	})
	if e != 0 {
		return nil, newExtentError("create a pool on", o.Path, e)
	}
	return openVolume(o, c, lock)
}

// wipeLabels overwrites the labels of an unfinished volume with zeroes.
func wipeLabels(o Options, c cStrings, size uint64) error {
	l, err := readLabel(o.Path)
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if l.finished() || l.pool != o.Pool {
		return fmt.Errorf("extent %s holds pool %q (%q) already, open or delete it: %w", o.Path, l.pool, l.comment, store.ErrInUse)
	}
	const ends = 1 << 20
	zeroes := make([]byte, ends)
	for _, off := range []uint64{0, size - ends} {
		if e := C.cask_raw_write(c.path, unsafe.Pointer(&zeroes[0]), ends, C.uint64_t(off)); e != 0 {
			return newExtentError("wipe", o.Path, e)
		}
	}
	return nil
}

func importPool(o Options, c cStrings, lock *lockedExtent) (*Store, error) {
	l, err := readLabel(o.Path)
	if err != nil {
		return nil, err
	}
	if err := checkLabel(o, l, lock); err != nil {
		return nil, err
	}
	if e := initZFS(o); e != 0 {
		return nil, newExtentError("start ZFS for", o.Path, e)
	}
	if e := callUnlessSuspended(func() C.int { return C.cask_import(c.pool, c.path) }); e != 0 {
		return nil, newOpenError("import the pool on", o.Path, c, e)
	}
	return openVolume(o, c, lock)
}

// newOpenError returns the error of an extent that cannot be opened. If the whole file was
// readable, then all copies of some block that ZFS needs have wrong checksums.
func newOpenError(what, path string, c cStrings, e C.int) error {
	err := newExtentError(what, path, e)
	switch e {
	case C.int(syscall.EIO), C.int(syscall.ENXIO), errCksum, C.CASK_SUSPENDED:
		cause := C.cask_io_error(c.path)
		if cause == 0 {
			return fmt.Errorf("%w: %w", err, errMetadata)
		}
		return fmt.Errorf("%w: the file under it failed: %w", err, classifyErrno(cause))
	}
	return err
}

// errMetadata is why an extent does not open although its file can be read and written.
var errMetadata = fmt.Errorf("what an open needs (metadata, the log) cannot be read or is corrupt, in all of its copies; %s: %w", adviceAcceptLoss, store.ErrCorrupt)

// adviceAcceptLoss is the next step when damage stops a replay.
const adviceAcceptLoss = "rebuild the replica, or keep what can be read with cask-replica --replay FILE --accept-loss"

func checkLabel(o Options, l label, lock *lockedExtent) error {
	if !l.finished() {
		return fmt.Errorf("extent %s holds pool %q without a finished volume: %w", o.Path, l.pool, store.ErrNotFound)
	}
	if l.comment != comment {
		return fmt.Errorf("extent %s holds a %q, this program knows %q: %w", o.Path, l.comment, comment, store.ErrFormat)
	}
	size, err := lock.size()
	if err != nil {
		return err
	}
	if size < l.bytes {
		return fmt.Errorf("extent %s has %d bytes, its pool needs %d: restore the file or rebuild the replica: %w",
			o.Path, size, l.bytes, store.ErrTruncated)
	}
	return nil
}

func readLabel(path string) (label, error) {
	var name, text [256]C.char
	var bytes C.uint64_t
	p := C.CString(path)
	defer C.free(unsafe.Pointer(p))
	switch e := C.cask_label(p, &name[0], &text[0], C.size_t(len(name)), &bytes); e {
	case 0:
		return label{C.GoString(&name[0]), C.GoString(&text[0]), uint64(bytes)}, nil
	case C.int(syscall.EILSEQ):
		return label{}, fmt.Errorf("extent %s is neither blank nor a ZFS pool: %w", path, store.ErrCorrupt)
	default:
		return label{}, newExtentError("read the label of", path, e)
	}
}

// openVolume opens the dataset of an imported pool.
func openVolume(o Options, c cStrings, lock *lockedExtent) (*Store, error) {
	var vol *C.cask_vol
	e := callUnlessSuspended(func() C.int {
		var v *C.cask_vol
		cache := C.cask_cache{parents: C.uint64_t(o.cachedParents()), records: o.arcBytes() > minCache, table: C.uint64_t(o.tableBytes())}
		e := C.cask_open(c.pool, c.path, cache, C._Bool(o.AcceptLoss), &v)
		if e != 0 {
			C.cask_export(c.pool)
		}
		vol = v
		return e
	})
	if e != 0 {
		return nil, newOpenError("open the volume on", o.Path, c, e)
	}
	s := newStore(o, vol, lock)
	s.direct = C.cask_direct(c.path) != 0
	s.noteBytes()
	if err := s.loadState(); err != nil {
		return nil, err
	}
	s.startWatcher()
	if err := s.startJournal(); err != nil {
		return nil, errors.Join(err, s.closePool())
	}
	s.startTrimmer()
	return s, nil
}

// loadState reads the metadata and the list of snapshots. After an error the volume is closed.
func (s *Store) loadState() error {
	var err error // valid when the call has ended
	e := callUnlessSuspended(func() C.int {
		if err = s.loadMeta(); err == nil {
			err = s.loadSnapshots()
		}
		if err != nil {
			s.closeKept()
			err = errors.Join(err, newExtentError("close", s.opt.Path, C.cask_close(s.vol)))
		}
		return 0
	})
	if e != 0 {
		return s.newCallError("read the metadata of", e)
	}
	return err
}

func initZFS(o Options) C.int {
	engine, why := C.int(o.IO), C.int(0)
	e := C.cask_init(C.uint64_t(o.arcBytes()), C.uint64_t(o.dirtyBytes()), C.uint64_t(o.HostID), &engine, &why)
	if why != 0 {
		faster := map[IO]IO{IOAIO: IOUring, IOThreads: IOAIO}[IO(engine)]
		ioEngine.Store(fmt.Sprintf("%v, because %v fails: %v", IO(engine), faster, syscall.Errno(why)))
	} else {
		ioEngine.Store(IO(engine).String())
	}
	return e
}

// ioEngine describes the engine of the process.
var ioEngine atomic.Value

// Engine says how this process reads and writes extents' files, and why it does not use
// io_uring. It is empty before the first store.
func Engine() string {
	s, _ := ioEngine.Load().(string)
	return s
}

// cStrings are the names that open a pool.
type cStrings struct{ pool, path, comment *C.char }

func newCStrings(o Options) cStrings {
	return cStrings{C.CString(o.Pool), C.CString(o.Path), C.CString(comment)}
}

func (c cStrings) free() {
	C.free(unsafe.Pointer(c.pool))
	C.free(unsafe.Pointer(c.path))
	C.free(unsafe.Pointer(c.comment))
}
