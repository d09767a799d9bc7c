package bucket

import "errors"

// The classes of errors, for errors.Is. Each error of a [Bucket] has one of them, or is the error of its context.
var (
	ErrNotFound            = errors.New("the object does not exist")
	ErrExists              = errors.New("the object exists already")
	ErrTooLarge            = errors.New("the object is too large")
	ErrRange               = errors.New("the object is shorter than expected")
	ErrLocked              = errors.New("the object is locked")
	ErrDenied              = errors.New("access is denied")
	ErrClockSkew           = errors.New("the clocks of this machine and of the store differ too much")
	ErrFull                = errors.New("the bucket is full")
	ErrUnavailable         = errors.New("the store is unavailable")
	ErrNoConditionalWrites = errors.New("the store has no conditional writes")
	ErrNoLocking           = errors.New("the bucket has no object lock")
	// ErrInvalid is a wrong setting or argument, such as a bucket that does not exist or an unknown certificate.
	ErrInvalid = errors.New("invalid request")
)
