//go:build linux

// Command cask-csi is the CSI driver: `controller` next to the sidecars, `node`
// and `attach` on every node. csi/DESIGN.md says what each needs.
package main

import (
	"context"
	"flag"
	"log/slog"
	"os"
	"os/signal"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/sys/kubelogs"
	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/internal/sys/version"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, unix.SIGTERM)
	defer stop()
	if err := newRoot().ExecuteContext(ctx); err != nil {
		slog.Error("cask-csi has failed", "err", err)
		stop()
		os.Exit(1)
	}
}

func newRoot() *cobra.Command {
	l := new(logs.Options)
	root := &cobra.Command{
		Use: "cask-csi", Short: "Cask's CSI driver", Version: version.String(),
		SilenceUsage: true, SilenceErrors: true,
		PersistentPreRun: func(*cobra.Command, []string) { kubelogs.Use(l.Start(os.Stderr)) },
	}
	f := flag.NewFlagSet("", flag.ContinueOnError)
	l.Flags(f)
	root.PersistentFlags().AddGoFlagSet(f)
	root.AddCommand(controllerCommand(), nodeCommand(), attachCommand(l), childCommand(), helperCommand(), attachmentsCommand(), probeCommand(), checkCommand())
	return root
}

// logger is that of one of the program's processes.
func logger(process string) *slog.Logger { return slog.Default().With("process", process) }
