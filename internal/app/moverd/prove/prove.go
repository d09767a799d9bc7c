// Package prove has the movers that prove backups: verify reads a share of a series, and compare
// reads a restored volume. internal/rules/proof has their tasks and results.
//
// What they find is a result. An error means that nothing is known, with one exception:
// proof.ReasonUnreadable of compare.
package prove

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cask-storage/cask/internal/app/moverd/task"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/proof"
)

// Verify is proof.CommandVerify. It needs no private key.
func Verify(ctx context.Context, env *task.Env) (any, error) {
	var t proof.VerifyTask
	if err := env.DecodeTask(&t); err != nil {
		return nil, err
	}
	s, err := env.OpenSeries(t.Series)
	if err != nil {
		return nil, err
	}
	return verify(ctx, s, t)
}

func verify(ctx context.Context, s *series.Series, t proof.VerifyTask) (proof.Verification, error) {
	state, err := s.State(ctx)
	if errors.Is(err, series.ErrNoSeries) || errors.Is(err, series.ErrDamaged) {
		result := describe(t, state, series.Report{})
		result.DamagedPoints, result.Detail = max(1, result.DamagedPoints), err.Error() // the task of a Replication names none
		return result, nil
	}
	if err != nil {
		return proof.Verification{}, err
	}
	report, err := s.Verify(ctx, float64(t.Permille)/proof.Whole)
	return describe(t, state, report), err
}

// describe counts a point that the series lacks, or will let expire, as damaged.
func describe(t proof.VerifyTask, state series.State, report series.Report) proof.Verification {
	result, exists, damaged := proof.Verification{Bytes: report.Bytes}, map[string]bool{}, map[string]bool{}
	for _, p := range state.Points {
		exists[p.Name] = p.Deleted.IsZero()
	}
	for _, d := range report.Damage {
		if live, known := exists[d.Point]; live || !known {
			damaged[d.Point] = true
		}
	}
	for i, point := range t.Points {
		if !exists[point] || slices.ContainsFunc(report.Damage, func(d series.Damage) bool { return d.Point == point }) {
			result.Damaged, damaged[point] = result.Damaged.With(i), true
		}
	}
	switch result.DamagedPoints = len(damaged); {
	case len(damaged) == 0:
	case len(report.DamagedObjects) > 0:
		result.Detail = fmt.Sprintf("missing or corrupt objects of the series: %d, such as %s", len(report.DamagedObjects), report.DamagedObjects[0])
	default:
		result.Detail = "the newest intact manifest of the series does not name it, or has it as deleted"
	}
	return result
}

// Compare is proof.CommandCompare. It reads the hashes in the index, and no part.
func Compare(ctx context.Context, env *task.Env) (any, error) {
	var t proof.CompareTask
	if err := env.DecodeTask(&t); err != nil {
		return nil, err
	}
	s, err := env.OpenSeries(t.Series)
	if err != nil {
		return nil, err
	}
	result, err := compare(ctx, s, t)
	if errors.Is(err, series.ErrDamaged) || errors.Is(err, series.ErrNoPoint) || errors.Is(err, series.ErrNoSeries) {
		err = task.Fail(proof.ReasonUnreadable, err)
	}
	return result, err
}

func compare(ctx context.Context, s *series.Series, t proof.CompareTask) (result proof.Comparison, err error) {
	backup, err := s.Open(ctx, t.Point, t.Member)
	if err != nil {
		return result, err
	}
	device, err := os.Open(t.Device)
	if err != nil {
		return result, err
	}
	defer device.Close()
	differing, err := backup.Compare(ctx, device)
	if err != nil {
		return result, err
	}
	if result.Compared, result.Differs = backup.Size(), differing.Bytes(); len(differing) > 0 {
		result.FirstAt = differing[0].Off
	}
	return result, nil
}
