package zvol

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

// A socket carries one call. The request is JSON. The answer is one byte, which may carry the
// descriptor of a device, and then JSON. Both sides can be of different releases, so operations
// and fields can only be added.

// The operations.
const (
	opCreate       = "create"
	opUnlock       = "unlock" // also checks that the volume is whole
	opOpen         = "open"
	opOpenSnapshot = "openSnapshot"
	opSnapshot     = "snapshot"
	opSnapshots    = "snapshots"
	opRename       = "rename"
	opDestroy      = "destroy"
	opResize       = "resize"
	opChangeKey    = "changeKey"
	opUsage        = "usage"
	opSyncIfScarce = "syncIfScarce"
)

const (
	maxRequest = 32 << 10 // bytes
	maxAnswer  = 4 << 20
	// peerTimeout bounds how long a client can keep a server waiting.
	peerTimeout = 10 * time.Second
)

type request struct {
	Op          string   `json:"op"`
	Name        string   `json:"name,omitempty"` // of a snapshot, or of a zvol
	To          string   `json:"to,omitempty"`
	ID          uint64   `json:"id,omitempty"`
	Seq         uint64   `json:"seq,omitempty"`
	Size        uint64   `json:"size,omitempty"`
	Ring        uint64   `json:"ring,omitempty"`
	BlockSize   uint32   `json:"blockSize,omitempty"`
	Compression string   `json:"compression,omitempty"`
	ReadOnly    bool     `json:"readOnly,omitempty"`
	Keys        []string `json:"keys,omitempty"` // the current one first
}

type answer struct {
	Error     string           `json:"error,omitempty"`
	Class     string           `json:"class,omitempty"` // a key of errorClasses
	KeyID     string           `json:"keyID,omitempty"` // that has opened the volume, or is missing
	Snapshots []listedSnapshot `json:"snapshots,omitempty"`
	Usage     usage            `json:"usage,omitzero"`

	device *os.File
}

type listedSnapshot struct {
	Name string `json:"name"`
	ID   uint64 `json:"id"`
	Seq  uint64 `json:"seq"`
}

// errorClasses has those besides store.ErrIO.
var errorClasses = map[string]error{
	"notFound": store.ErrNotFound, "inUse": store.ErrInUse, "format": store.ErrFormat, "noSpace": store.ErrNoSpace,
	"key": store.ErrKey, "range": block.ErrRange,
}

// remoteError has the text and the class of an error of the server.
type remoteError struct {
	text  string
	class error
}

func (e remoteError) Error() string { return e.text }
func (e remoteError) Unwrap() error { return e.class }

// unanswered has the class of a failure that passes, because nothing is wrong with the data.
func unanswered(r request, err error) error {
	return remoteError{fmt.Sprintf("%s: the IO container has not answered: %v", r.Op, err), store.ErrInUse}
}

func answerError(err error) answer {
	var missing store.KeyError
	errors.As(err, &missing)
	a := answer{Error: err.Error(), KeyID: missing.ID}
	for name, class := range errorClasses {
		if errors.Is(err, class) {
			a.Class = name
		}
	}
	return a
}

func (a answer) err() error {
	class, known := errorClasses[a.Class]
	switch {
	case a.Error == "":
		return nil
	case a.KeyID != "":
		class = store.KeyError{ID: a.KeyID}
	case !known:
		class = store.ErrIO
	}
	return remoteError{a.Error, class}
}

// Serve answers one call on a socket of Access.Connect, and closes it. Calls for one dataset must
// not overlap: one of a process that has ended would change what its successor has seen.
func (d Dataset) Serve(ctx context.Context, socket *os.File) error {
	conn, err := unixConn(socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	var r request
	_ = conn.SetDeadline(time.Now().Add(peerTimeout))
	if err := json.NewDecoder(io.LimitReader(conn, maxRequest)).Decode(&r); err != nil {
		return fmt.Errorf("read a request: %w", err)
	}
	a, failure := d.perform(ctx, r)
	if failure != nil {
		a = answerError(failure)
	}
	var rights []byte
	if a.device != nil {
		rights = unix.UnixRights(int(a.device.Fd()))
	}
	_ = conn.SetDeadline(time.Now().Add(peerTimeout))
	_, _, err = conn.WriteMsgUnix([]byte{0}, rights, nil)
	if a.device != nil {
		_ = a.device.Close() // before the client continues, so that its close is the last one
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(conn).Encode(a)
}

// exchange is the client's side of Serve. Only a deadline of ctx ends its wait.
func exchange(ctx context.Context, socket *os.File, r request) (a answer, err error) {
	conn, err := unixConn(socket)
	if err != nil {
		return a, classed(r.Op, err)
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	var device *os.File
	if err = json.NewEncoder(conn).Encode(r); err == nil {
		device, err = receiveDevice(conn)
	}
	if err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxAnswer)).Decode(&a)
	}
	if err != nil {
		_ = device.Close() // it may be nil
		return answer{}, unanswered(r, err)
	}
	a.device = device
	return a, a.err()
}

// receiveDevice reads the first byte of an answer. Without a descriptor it returns nil.
func receiveDevice(conn *net.UnixConn) (device *os.File, err error) {
	control := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := conn.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	if err == nil && len(messages) > 0 {
		var fds []int
		if fds, err = unix.ParseUnixRights(&messages[0]); len(fds) > 0 {
			device = os.NewFile(uintptr(fds[0]), "zvol")
		}
	}
	return device, err
}

// unixConn takes over a socket.
func unixConn(socket *os.File) (*net.UnixConn, error) {
	defer socket.Close()
	conn, err := net.FileConn(socket)
	if err != nil {
		return nil, err
	}
	return conn.(*net.UnixConn), nil
}
