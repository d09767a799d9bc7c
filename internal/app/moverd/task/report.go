package task

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/mover"
)

// failure is an error with the reason that the operator shows.
type failure struct {
	reason string
	error
}

func (f failure) Unwrap() error { return f.error }

// Fail gives an error a reason in CamelCase. Errors of the bucket and of series have one without it.
func Fail(reason string, err error) error { return failure{reason, err} }

var reasons = []struct {
	class  error
	reason string
}{
	{context.Canceled, mover.ReasonInterrupted},
	{series.ErrKey, mover.ReasonKey},
	{series.ErrNoSeries, mover.ReasonNotFound},
	{series.ErrNoPoint, mover.ReasonNotFound},
	{series.ErrInvalid, mover.ReasonInvalid},
	{bucket.ErrInvalid, mover.ReasonInvalid},
	{bucket.ErrNoLocking, mover.ReasonInvalid},
	{bucket.ErrDenied, mover.ReasonDenied},
	{bucket.ErrClockSkew, mover.ReasonDenied},
	{bucket.ErrFull, mover.ReasonFull},
	{bucket.ErrUnavailable, mover.ReasonUnavailable},
}

// ReasonOf returns the reason of an error.
func ReasonOf(err error) string {
	if f, ok := errors.AsType[failure](err); ok {
		return f.reason
	}
	for _, r := range reasons {
		if errors.Is(err, r.class) {
			return r.reason
		}
	}
	return mover.ReasonFailed
}

// ReportOf turns what a Command has returned into a report.
func ReportOf(result any, err error) (r mover.Report) {
	if result != nil {
		text, encoding := json.Marshal(result)
		r.Result, err = text, errors.Join(err, encoding)
	}
	if err != nil {
		r.Reason, r.Message = ReasonOf(err), err.Error()
	}
	return r
}
