// Command cask, also kubectl-cask, is for people: it lists and explains
// volumes and pools of a cluster, and runs volumes on this machine without one.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
)

// exitStatus ends the program without a message: the command has printed its result.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	cmd, err := newRoot(os.Args[0], new(cluster)).ExecuteContextC(ctx)
	if err == nil {
		return
	}
	if status, ok := errors.AsType[exitStatus](err); ok {
		os.Exit(int(status))
	}
	if cmd.Hidden { // a background process: standard error is its log
		slog.Error("the process has stopped", "process", cmd.Name(), "err", err)
	} else {
		fmt.Fprintln(os.Stderr, "error:", err)
	}
	os.Exit(1)
}
