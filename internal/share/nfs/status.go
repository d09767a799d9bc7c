package nfs

import (
	"errors"
	"fmt"
	"syscall"
)

// Status is the error of an operation (nfsstat4).
type Status uint32

// The statuses that callers act on.
const (
	ErrNoEntry Status = 2
	ErrExists  Status = 17
	ErrDenied  Status = 10010 // another owner has the lock
)

const (
	errDelay            Status = 10008
	errExpired          Status = 10011
	errGrace            Status = 10013
	errStaleClientID    Status = 10022
	errStaleStateID     Status = 10023
	errBadStateID       Status = 10025
	errAdminRevoked     Status = 10047
	errCompleteAlready  Status = 10054
	errRetryUncachedRep Status = 10068
)

func (s Status) Error() string { return fmt.Sprintf("NFS status %d", uint32(s)) }

var errnos = map[Status]syscall.Errno{
	1: syscall.EPERM, ErrNoEntry: syscall.ENOENT, 6: syscall.ENXIO, 13: syscall.EACCES, ErrExists: syscall.EEXIST, 18: syscall.EXDEV,
	20: syscall.ENOTDIR, 21: syscall.EISDIR, 22: syscall.EINVAL, 27: syscall.EFBIG, 28: syscall.ENOSPC, 30: syscall.EROFS,
	31: syscall.EMLINK, 63: syscall.ENAMETOOLONG, 66: syscall.ENOTEMPTY, 69: syscall.EDQUOT, 70: syscall.ESTALE,
	10001: syscall.ESTALE /* BADHANDLE */, 10003: syscall.EINVAL /* BAD_COOKIE */, 10004: syscall.EOPNOTSUPP,
	10007: syscall.EPERM /* BADTYPE */, ErrDenied: syscall.EAGAIN, 10012: syscall.EAGAIN /* LOCKED */, 10015: syscall.EACCES, /* SHARE_DENIED */
	10029: syscall.ELOOP /* SYMLINK */, 10039: syscall.EINVAL /* BADOWNER */, 10040: syscall.EINVAL, /* BADCHAR */
	10041: syscall.EINVAL /* BADNAME */, 10042: syscall.EINVAL /* BAD_RANGE */, 10045: syscall.EDEADLK, 10046: syscall.EBUSY, /* FILE_OPEN */
}

// Errno is what an application gets for an error. It is 0 for nil, and EIO for what has no equivalent.
func Errno(err error) syscall.Errno {
	if err == nil {
		return 0
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	if s, ok := errors.AsType[Status](err); ok && errnos[s] != 0 {
		return errnos[s]
	}
	return syscall.EIO
}

// IsStateLost reports whether the server no longer knows the StateID of an operation.
func IsStateLost(err error) bool {
	return errors.Is(err, errExpired) || errors.Is(err, errStaleStateID) || errors.Is(err, errBadStateID) || errors.Is(err, errAdminRevoked)
}

// IsTransient reports whether an error says nothing about the file. An attempt must return such an
// error, and change nothing because of it.
func IsTransient(err error) bool {
	return errors.Is(err, errSession) || errors.Is(err, ErrClosed) || asksToWait(err)
}

func asksToWait(err error) bool { return errors.Is(err, errDelay) || errors.Is(err, errGrace) }
