// Package disk is cask-mover in the pod of an import or export. It needs no BackupStore. The
// kubectl plugin runs it through the API server, with internal/backup/sparse on its standard streams.
//
//	cask-mover disk idle                    the pod's main process
//	cask-mover disk receive DEVICE SIZE     prints the summary of what it has written and read back
//	cask-mover disk send DEVICE SIZE
//
// The plugin can be of another release, so these arguments must stay.
package disk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/cask-storage/cask/internal/backup/sparse"
)

// Command is the first argument of cask-mover.
const Command = "disk"

// maxIdle is how long the pod outlives a plugin that was killed.
const maxIdle = 5 * time.Minute

// Run takes the arguments after Command.
func Run(ctx context.Context, args []string, in io.Reader, out io.Writer) error {
	if len(args) == 1 && args[0] == "idle" {
		idle(ctx, hasOtherProcess)
		return nil
	}
	if len(args) != 3 || args[0] != "receive" && args[0] != "send" {
		return errors.New("usage: cask-mover disk idle | receive DEVICE SIZE | send DEVICE SIZE")
	}
	mode := os.O_RDONLY
	if args[0] == "receive" {
		mode = os.O_RDWR
	}
	device, err := openDevice(args[1], mode, args[2])
	if err != nil {
		return err
	}
	defer device.Close()
	if args[0] == "send" {
		return send(ctx, device, in, out)
	}
	summary, err := sparse.Receive(ctx, device, in, device.Length)
	if err == nil {
		_, err = fmt.Fprintln(out, summary)
	}
	return err
}

func openDevice(path string, mode int, sizeText string) (sparse.File, error) {
	size, err := strconv.ParseInt(sizeText, 10, 64)
	if err != nil || size <= 0 {
		return sparse.File{}, fmt.Errorf("%q is not a number of bytes", sizeText)
	}
	f, err := os.OpenFile(path, mode, 0)
	if err != nil {
		return sparse.File{}, err
	}
	have, err := f.Seek(0, io.SeekEnd)
	if err == nil && have < size {
		err = fmt.Errorf("%s has %d bytes, and %d are needed", path, have, size)
	}
	if err != nil {
		return sparse.File{}, errors.Join(err, f.Close())
	}
	return sparse.File{File: f, Length: size}, nil
}

// send ends only when the plugin has closed its input: a container runtime can drop the last output
// of a process that has ended.
func send(ctx context.Context, device sparse.File, in io.Reader, out io.Writer) error {
	if _, err := sparse.Send(ctx, out, device); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, in)
	return err
}

// idle returns when busy has been false for maxIdle.
func idle(ctx context.Context, busy func() bool) {
	tick := time.NewTicker(5 * time.Second)
	defer tick.Stop()
	for lastBusy := time.Now(); time.Since(lastBusy) < maxIdle; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if busy() {
			lastBusy = time.Now()
		}
	}
}

// hasOtherProcess relies on the container's own PID namespace.
func hasOtherProcess() bool {
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	return len(processes) != 1
}
