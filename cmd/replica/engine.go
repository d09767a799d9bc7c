package main

import (
	"context"

	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// open opens the ZFS pool on an extent's file.
func (o options) open(path string) (store.Store, error) {
	o.engine.Path, o.engine.VhostUser = path, o.BackEnd(context.Background(), path)
	return o.opened(dmu.Open(o.engine))
}

// create makes it.
func (o options) create(path string, size uint64) (store.Store, error) {
	o.engine.Path, o.engine.VhostUser, o.engine.Size = path, o.BackEnd(context.Background(), path), size
	return o.opened(dmu.Create(o.engine))
}

// opened says how the extent is read and written.
func (o options) opened(s *dmu.Store, err error) (store.Store, error) {
	if err != nil {
		return nil, err
	}
	o.Log.Info("extent is open", "store", s.Describe())
	return s, nil
}
