//go:build linux

// Command cask-share runs the containers of a share's pod: "nfs" has the gate and NFS-Ganesha, and
// "smb" has Samba. The operator starts them.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"k8s.io/client-go/rest"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/nfsd"
	"github.com/cask-storage/cask/internal/share/ganesha"
	"github.com/cask-storage/cask/internal/share/layout"
	"github.com/cask-storage/cask/internal/share/samba"
	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/internal/sys/secretfile"
	"github.com/cask-storage/cask/internal/sys/version"
)

// What the pod's containers agree on.
const (
	shareDir   = "/share"
	runDir     = "/run"
	serverPort = 2050
)

// container defines its flags, and returns what runs it.
type container func(*flag.FlagSet) func(context.Context, *slog.Logger) error

func main() {
	var logging logs.Options
	f := flag.NewFlagSet("cask-share nfs|smb", flag.ExitOnError)
	logging.Flags(f)
	version.Flag(f)
	args := os.Args[1:]
	var run func(context.Context, *slog.Logger) error
	if len(args) > 0 {
		if define := map[string]container{"nfs": nfsContainer, "smb": smbContainer}[args[0]]; define != nil {
			run, args = define(f), args[1:]
		}
	}
	if _ = f.Parse(args); run == nil || f.NArg() > 0 { // it exits on an error
		f.Usage()
		os.Exit(2)
	}
	log := logging.Start(os.Stderr)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if err := run(ctx, log); err != nil {
		log.Error("the share has stopped", "err", err)
		if errors.Is(err, ganesha.ErrDiskFailed) {
			os.Exit(v1alpha1.ExitDiskFailed)
		}
		os.Exit(1)
	}
}

func nfsContainer(f *flag.FlagSet) func(context.Context, *slog.Logger) error {
	c := nfsd.Config{Dir: shareDir, RunDir: runDir, ServerPort: serverPort,
		Listen: fmt.Sprint(":", v1alpha1.PortShare), Plain: fmt.Sprint(":", v1alpha1.PortNFS), Health: fmt.Sprint(":", v1alpha1.PortHealth)}
	f.StringVar(&c.Share.Volume, "volume", "", "name of the Volume")
	f.BoolVar(&c.Share.Encrypt, "encrypt", false, "refuse nodes that do not use TLS")
	auth := f.String("auth", "/auth", "directory with the keys of the volume")
	f.Func("allow", "comma-separated address `ranges` that may use plain NFS (default none)", func(list string) error {
		for text := range strings.SplitSeq(list, ",") {
			prefix, err := netip.ParsePrefix(text)
			if err != nil {
				return err
			}
			c.Allow = append(c.Allow, prefix)
		}
		return nil
	})
	return func(ctx context.Context, log *slog.Logger) error {
		host, errHost := os.ReadFile(filepath.Join(*auth, v1alpha1.KeyDHCHAPHost))
		controller, errController := os.ReadFile(filepath.Join(*auth, v1alpha1.KeyDHCHAPController))
		config, err := rest.InClusterConfig()
		c.Share.Secrets.Host, c.Share.Secrets.Controller = secretfile.Line(host), secretfile.Line(controller)
		if err := errors.Join(errHost, errController, err, c.Share.Secrets.Check()); err != nil {
			return err
		}
		c.Log = log.With("volume", c.Share.Volume)
		c.Roster = nfsd.Kube{Config: config, Volume: c.Share.Volume, Pod: os.Getenv("POD_NAME"), Node: os.Getenv("NODE_NAME"), Log: c.Log}.Follow
		return nfsd.Run(ctx, c)
	}
}

func smbContainer(f *flag.FlagSet) func(context.Context, *slog.Logger) error {
	o := samba.Options{Data: filepath.Join(shareDir, layout.DataDir), RunDir: runDir, Port: v1alpha1.PortSMB,
		ServingURL: fmt.Sprintf("http://127.0.0.1:%d/serving", v1alpha1.PortHealth)}
	f.StringVar(&o.Accounts, "accounts", "/accounts", "directory with a file for each user, which has the password")
	f.StringVar(&o.Owner, "owner", "1000:1000", "`UID:GID` that all accounts act as")
	return func(ctx context.Context, log *slog.Logger) error {
		o.Log = log
		return samba.Run(ctx, o)
	}
}
