// Command cask-mover moves data between volumes and a BackupStore. The operator runs it in pods,
// which are the only ones with the bucket's credentials.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	_ "golang.org/x/crypto/x509roots/fallback" // the image has no other files, so the program has the public CAs

	"github.com/cask-storage/cask/internal/app/moverd"
	"github.com/cask-storage/cask/internal/app/moverd/disk"
	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/internal/sys/version"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == disk.Command {
		runDisk(os.Args[2:])
		return
	}
	var logging logs.Options
	f := flag.NewFlagSet("cask-mover", flag.ExitOnError)
	logging.Flags(f)
	version.Flag(f)
	c, err := moverd.Parse(f, os.Args[1:])
	if err != nil {
		os.Exit(2)
	}
	c.Log = logging.Start(os.Stderr).With("command", c.Command, "store", c.Store.Name)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if report := moverd.Run(ctx, c); report.Failed() {
		c.Log.Error("the mover has failed", "reason", report.Reason, "err", report.Message)
		os.Exit(1)
	}
}

// runDisk prints its error as plain text, which the kubectl plugin shows to its user.
func runDisk(args []string) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if err := disk.Run(ctx, args, os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
