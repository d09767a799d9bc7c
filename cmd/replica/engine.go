package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/cask-storage/cask/internal/app/replicad"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// open opens the ZFS pool on an extent's file.
func (o options) open(path string) (store.Store, error) {
	o.engine.Path, o.engine.VhostUser = path, o.BackEnd(context.Background(), path)
	return o.opened(o.openWithKeys())
}

// openWithKeys needs no key for an extent that is not encrypted.
func (o options) openWithKeys() (*dmu.Store, error) {
	var unusable error
	o.engine.Keys, unusable = o.DiskKeys.Load()
	s, err := dmu.Open(o.engine)
	return s, replicad.AdviseOnKey(err, unusable)
}

// create makes it.
func (o options) create(path string, size uint64) (_ store.Store, err error) {
	if o.engine.Keys, err = o.DiskKeys.Load(); err != nil {
		return nil, err
	}
	o.engine.Path, o.engine.VhostUser, o.engine.Size = path, o.BackEnd(context.Background(), path), size
	return o.opened(dmu.Create(o.engine))
}

// opened says how the extent is read and written.
func (o options) opened(s *dmu.Store, err error) (store.Store, error) {
	if err != nil {
		return nil, err
	}
	o.Log.Info("extent is open", "store", s.Describe())
	if o.afterOpen != nil {
		o.afterOpen(s)
	}
	return s, nil
}

// replayExtent opens and closes the extent of --replay. Then its pool has everything.
func (o options) replayExtent(out io.Writer) error {
	o.engine.Path, o.engine.NoJournal = o.replay, true
	s, err := o.openWithKeys()
	if err != nil {
		return err
	}
	mark, next := s.Info().Mark, "Stock ZFS can import it."
	if s.KeyID() != "" {
		next = "Stock ZFS can import it when cryptsetup has opened it."
	}
	lost, err := s.Lost()
	if err = errors.Join(err, s.Close()); err != nil {
		return err
	}
	if len(lost) > 0 {
		fmt.Fprintf(out, "These bytes are lost, and read as zeroes or give an I/O error: %v\n", lost)
	}
	_, err = fmt.Fprintf(out, "%s has the operations up to %d. %s\n", o.replay, mark, next)
	return err
}
