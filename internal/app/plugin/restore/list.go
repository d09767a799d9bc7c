package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/access"
	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/backups"
)

// seriesAtOnce is how many series are read at the same time.
const seriesAtOnce = 16

// Backup is the content of one volume at one point. Its JSON is the output of `backups -o json`.
type Backup struct {
	ID      string               `json:"id"`
	Claim   v1alpha1.BackupClaim `json:"claim"`
	Size    uint64               `json:"size"`
	TakenAt time.Time            `json:"takenAt"`
	// Group is the same for backups that were taken at one instant, and GroupSize their number if it is known.
	Group     string    `json:"group,omitempty"`
	GroupSize int       `json:"groupSize,omitempty"`
	DeletedAt time.Time `json:"deletedAt,omitzero"`
	Damaged   bool      `json:"damaged,omitempty"`
}

func (b Backup) claimName() string { return b.Claim.Namespace + "/" + b.Claim.Name }

// Store is a bucket, with the name that the IDs of its backups get.
type Store struct {
	Name   string
	Bucket bucket.Bucket
}

// List returns the backups of all series, by claim and then by age. A series that cannot be read
// does not hide the others: they are returned with its error.
func (s Store) List(ctx context.Context) ([]Backup, error) {
	names, err := series.Names(ctx, s.Bucket)
	if err != nil {
		return nil, err
	}
	found, failed := make([][]Backup, len(names)), make([]error, len(names))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(seriesAtOnce)
	for i, name := range names {
		g.Go(func() error { // ends with the series, or with ctx
			switch all, err := s.listSeries(ctx, name); {
			case errors.Is(err, bucket.ErrUnavailable), err != nil && ctx.Err() != nil: // the others would take as long to fail
				return err
			case !errors.Is(err, series.ErrNoSeries):
				found[i], failed[i] = all, err
			}
			return nil
		})
	}
	err = g.Wait()
	all := slices.Concat(found...)
	slices.SortStableFunc(all, func(a, b Backup) int {
		return cmp.Or(cmp.Compare(a.claimName(), b.claimName()), a.TakenAt.Compare(b.TakenAt))
	})
	return all, errors.Join(errors.Join(failed...), err)
}

func (s Store) listSeries(ctx context.Context, name string) (all []Backup, err error) {
	handle, err := series.New(s.Bucket, name, series.Options{})
	if err != nil {
		return nil, err
	}
	state, err := handle.State(ctx)
	if err != nil {
		return nil, fmt.Errorf("series %s: %w", name, err)
	}
	for _, point := range state.Points {
		for _, member := range point.Members {
			all = append(all, describe(backups.ID{Store: s.Name, Series: name, Point: point.Name}, point, member))
		}
	}
	return all, nil
}

func describe(id backups.ID, point series.Point, member series.Member) Backup {
	b := Backup{Size: member.Size, TakenAt: point.Time, DeletedAt: point.Deleted, Damaged: point.Damaged || member.Lost > 0,
		Claim: access.ClaimOf(member), Group: point.Notes[access.NoteGroup]}
	b.GroupSize, _ = strconv.Atoi(point.Notes[access.NoteGroupSize]) // 0: not known
	if len(point.Members) > 1 {
		b.Group, b.GroupSize = id.Series+"/"+id.Point, len(point.Members)
		id.Member = member.Name
	}
	b.ID = id.String()
	return b
}

// Find returns the backup of an ID, or all members of its point if it names none of several.
func (s Store) Find(ctx context.Context, id backups.ID) ([]Backup, error) {
	all, err := s.listSeries(ctx, id.Series)
	if err != nil && !errors.Is(err, series.ErrNoSeries) {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(b Backup) bool {
		have, err := backups.ParseID(b.ID)
		return err != nil || have.Point != id.Point || id.Member != "" && have.Member != id.Member
	})
	if len(all) == 0 {
		return nil, fmt.Errorf("the bucket does not have %s; see: kubectl cask backups %s", id, id.Store)
	}
	return all, nil
}

// Group returns b with all that were taken at the same instant.
func (s Store) Group(ctx context.Context, b Backup) ([]Backup, error) {
	id, err := backups.ParseID(b.ID)
	if err != nil || b.Group == "" {
		return []Backup{b}, err
	}
	if id.Member != "" {
		id.Member = ""
		return s.Find(ctx, id)
	}
	all, err := s.List(ctx)
	all = slices.DeleteFunc(all, func(other Backup) bool { return other.Group != b.Group })
	if len(all) == b.GroupSize { // series that cannot be read are not part of it
		return all, nil
	}
	if err == nil && len(all) < b.GroupSize {
		err = fmt.Errorf("the bucket has %d of the %d backups of its group", len(all), b.GroupSize)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w; add --only to restore it without the others", b.ID, err)
	}
	return all, nil
}
