//go:build linux

package agent

import (
	"context"
	"errors"
	"fmt"

	"github.com/cask-storage/cask/pkg/attach"
	"github.com/cask-storage/cask/pkg/attach/loop"
)

// device is what the child of a block device serves.
type device struct {
	opened Opened
	att    *attach.Attachment
}

func (c *child) serveDevice(ctx, connect context.Context) error {
	spec := c.rec.Spec
	opened, err := c.opt.Open(connect, Request{spec, c.secret})
	if err != nil {
		return fmt.Errorf("volume %s at %s: %w", spec.Volume, spec.Address, err)
	}
	att, err := attach.Serve(ctx, attach.Options{
		Device: opened.Device, Name: dirName(spec.Volume), ReadOnly: spec.ReadOnly, Shared: spec.Shared, Helper: c.opt.Helper, Log: c.opt.Log,
		Found: func(b loop.Backing) error {
			c.rec.Backing = &b
			return c.rec.write(c.opt.Dir)
		},
	})
	if err != nil {
		return errors.Join(err, opened.Device.Close())
	}
	c.served, c.rec.Device = device{opened, att}, att.DevicePath()
	return nil
}

func (d device) ended() <-chan struct{} { return d.att.Done() }
func (d device) release() error         { return d.opened.Device.Close() }

func (d device) link() Link {
	if d.opened.Link == nil {
		return Link{Connected: true}
	}
	return d.opened.Link()
}

func (d device) detach() error {
	err := d.att.Close()
	if errors.Is(err, attach.ErrBusy) || errors.Is(err, attach.ErrInUse) {
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	return err
}

// force fails what is in flight first: it may be what holds the device.
func (d device) force() error { return errors.Join(d.opened.Device.Close(), d.att.Abandon()) }
