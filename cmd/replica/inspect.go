package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/cask-storage/cask/internal/rules/inspection"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
	"github.com/cask-storage/cask/pkg/vhostuser"
)

const (
	// childVariable is set in the process that reads one extent. ZFS can abort on a damaged extent,
	// or wait forever for a disk, and the other extents must still be read.
	childVariable = "CASK_INSPECT_CHILD"
	inspectTime   = time.Minute
)

// inspectExtents prints a report of each extent of --inspect.
func (o options) inspectExtents(ctx context.Context, out io.Writer) error {
	read := o.inspectInChild
	if os.Getenv(childVariable) != "" {
		read = o.inspectHere
	}
	for extent := range strings.FieldsSeq(strings.ReplaceAll(o.inspect, ",", " ")) {
		if err := json.NewEncoder(out).Encode(read(ctx, extent)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (o options) inspectHere(ctx context.Context, extent string) inspection.Report {
	return o.Inspect(ctx, extent, func(path string, backEnd vhostuser.Source, look func(store.View) error) error {
		o.engine.Path, o.engine.VhostUser = path, backEnd
		o.engine.Keys, _ = o.DiskKeys.Load() // the report names a key that is missing
		return dmu.Inspect(o.engine, look)
	})
}

func (o options) inspectInChild(ctx context.Context, extent string) inspection.Report {
	ctx, cancel := context.WithTimeout(ctx, inspectTime)
	defer cancel()
	child := exec.CommandContext(ctx, "/proc/self/exe", "--inspect="+extent, "--ioc="+o.Socket, "--pool-dir="+o.PoolDir, "--io-engine="+o.engine.IO.String(),
		"--disk-keys="+string(o.DiskKeys))
	var complaint strings.Builder
	child.Env, child.Stderr, child.WaitDelay = append(os.Environ(), childVariable+"=1"), &complaint, time.Second
	out, err := child.Output()
	if r, ok := inspection.Parse(out)[extent]; ok {
		return r
	}
	if ctx.Err() != nil {
		return inspection.Report{Extent: extent, Error: fmt.Sprintf("it was not read within %s; check its disk", inspectTime)}
	}
	return inspection.Report{Extent: extent, Error: fmt.Sprintf("the process that read it ended (%v): %.300s", err, complaint.String())}
}
