//go:build linux

// Package fscheck checks the file system of a restored volume for a drill. It needs no privileges
// beyond the device, and repairs nothing.
//
//	the device has                       result
//	-----------------------------------  ----------------------------------------------------
//	ext4                                 its journal is replayed; then e2fsck -fn decides
//	XFS with a clean log                 xfs_repair -n decides
//	XFS with a dirty log                 NeedsReplay: the caller mounts it once, and asks again
//	only zeroes                          Unformatted
//	anything else                        Damaged
//	a program is missing, is killed,     an error: nothing is known of the file system
//	lacks memory, or cannot read
//
// The replay writes to the device, so it must be a temporary copy.
package fscheck

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"

	"github.com/cask-storage/cask/internal/rules/proof"
)

// Options say what to check.
type Options struct {
	Device string // or an image file
	// MemoryMiB is what xfs_repair may use. Without it, it plans with the memory of the whole node.
	MemoryMiB int
}

// Exit statuses, from the manual pages.
const (
	blkidNothing    = 2
	blkidAmbivalent = 8
	e2fsckCorrected = 1 | 2
)

// Run checks the file system.
func Run(ctx context.Context, o Options) (proof.Check, error) {
	// blkid has the same exit status for a device that it cannot read as for one without a file system.
	if empty, err := isZero(o.Device); err != nil || empty {
		return proof.Check{State: proof.FileSystemUnformatted}, err
	}
	probe, err := run(ctx, "blkid", "-p", "-s", "TYPE", "-o", "value", o.Device)
	if err != nil {
		return proof.Check{}, err
	}
	switch kind := strings.TrimSpace(probe.output); {
	case probe.status == blkidNothing, probe.status == blkidAmbivalent:
		return damaged("the volume has data, but no file system can be found"), nil
	case probe.status != 0:
		return proof.Check{}, fmt.Errorf("blkid: %s", probe.findings())
	case kind == "ext4":
		return checkExt4(ctx, o.Device)
	case kind == "xfs":
		return checkXFS(ctx, o)
	default:
		return damaged(fmt.Sprintf("the volume holds %q, not ext4 or xfs", kind)), nil
	}
}

func damaged(detail string) proof.Check {
	return proof.Check{State: proof.FileSystemDamaged, Detail: detail}
}

// checkExt4 first does what a mount would: it replays the journal and releases orphaned inodes.
func checkExt4(ctx context.Context, device string) (proof.Check, error) {
	r, err := run(ctx, "e2fsck", "-p", "-E", "journal_only", device)
	if err == nil && r.status&^e2fsckCorrected == 0 {
		r, err = run(ctx, "e2fsck", "-f", "-n", device)
	}
	return r.verdict(), err
}

// dirtyLog is how xfs_repair -n says that its other findings mean nothing. The exit status does not.
const dirtyLog = "valuable metadata changes in a log"

func checkXFS(ctx context.Context, o Options) (proof.Check, error) {
	args := []string{"-n", o.Device}
	if o.MemoryMiB > 0 {
		args = append([]string{"-m", strconv.Itoa(o.MemoryMiB)}, args...)
	}
	r, err := run(ctx, "xfs_repair", args...)
	if strings.Contains(r.output, dirtyLog) { // it can crash on what the log would have completed
		return proof.Check{State: proof.FileSystemNeedsReplay}, nil
	}
	return r.verdict(), err
}

// isZero stops at the first byte that is not.
func isZero(device string) (bool, error) {
	f, err := os.Open(device)
	if err != nil {
		return false, err
	}
	defer f.Close()
	chunk, zeroes := make([]byte, 1<<20), make([]byte, 1<<20)
	for {
		n, err := f.Read(chunk)
		switch {
		case !bytes.Equal(chunk[:n], zeroes[:n]):
			return false, nil
		case errors.Is(err, io.EOF):
			return true, nil
		case err != nil:
			return false, err
		}
	}
}

// result is how a program has ended.
type result struct {
	program string
	status  int
	output  string // its beginning
}

// cannotCheck matches failures of the program or the device, which say nothing about the content.
var cannotCheck = regexp.MustCompile(`(?m)^.*(Memory allocation failed|Cannot allocate memory|Can't allocate|Required memory for repair|` +
	`Input/output error|Permission denied|Operation not permitted|Read-only file system|Device or resource busy|is in use|` +
	`unsupported feature|unknown .* features).*$`)

// run returns an error if the program has come to no conclusion.
func run(ctx context.Context, program string, args ...string) (result, error) {
	var out head
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout, cmd.Stderr, cmd.Env = &out, &out, append(os.Environ(), "LC_ALL=C")
	err := cmd.Run()
	r := result{program: program, status: cmd.ProcessState.ExitCode(), output: string(out)}
	if r.status < 0 {
		return r, fmt.Errorf("%s: %w", program, err)
	}
	if line := cannotCheck.FindString(r.output); r.status != 0 && line != "" {
		return r, fmt.Errorf("%s: %.*s", program, maxDetail, strings.TrimSpace(line))
	}
	return r, nil
}

func (r result) verdict() proof.Check {
	if r.status == 0 {
		return proof.Check{State: proof.FileSystemClean}
	}
	return damaged(r.program + ": " + r.findings())
}

// progress matches the lines that both programs print for any file system.
var progress = regexp.MustCompile(`^(e2fsck \d|Pass \d|Phase \d|- |\w+\? no$|Cannot get host|Repair may fail|the image and the host|No modify flag)`)

// maxDetail lets the result fit into a termination message, also if JSON escapes each character.
const maxDetail = 400

func (r result) findings() string {
	var lines []string
	for line := range strings.Lines(r.output) {
		if line = strings.TrimSpace(line); line != "" && !progress.MatchString(line) {
			lines = append(lines, line)
		}
	}
	return fmt.Sprintf("%.*s", maxDetail, strings.Join(lines, "; "))
}

// head keeps the beginning of an output. A damaged file system can have millions of findings.
type head []byte

const maxOutput = 1 << 20

// Write implements io.Writer.
func (h *head) Write(p []byte) (int, error) {
	*h = append(*h, p[:min(len(p), maxOutput-len(*h))]...)
	return len(p), nil
}
