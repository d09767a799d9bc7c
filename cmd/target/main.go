// Command cask-target serves one volume: it orders its operations, replicates
// them and speaks NVMe/TCP or iSCSI.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cask-storage/cask/internal/app/targetd"
	"github.com/cask-storage/cask/internal/app/targetd/frontend"
	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/internal/sys/version"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

type options struct {
	targetd.Config
	log             logs.Options
	authority       string
	durability      string
	size            uint64
	level           string
	minVoters       int
	limits          block.Limits
	zone            string // of this target
	replicas, zones map[quorum.ReplicaID]string
}

// ballast counts for Go's collector, and takes no memory because it is never touched. The heap
// in use is so small that it would be collected after every few hundred writes.
var ballast = make([]byte, 8<<20)

func main() {
	gotune.SetTimerSlack(gotune.GoSlack)
	defer runtime.KeepAlive(ballast)
	o, err := parse(flag.NewFlagSet("cask-target", flag.ExitOnError), os.Args[1:])
	if err != nil {
		os.Exit(2)
	}
	o.Log = o.log.Start(os.Stderr).With("volume", o.Volume)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	go gotune.FitProcs(ctx, gotune.CPU) // ends with ctx, or with the process
	if err := run(ctx, o); err != nil {
		o.Log.Error("the target has stopped", "err", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	c, err := o.connect()
	if err != nil {
		return err
	}
	return targetd.Run(ctx, c)
}

// parse reads the flags; what is wrong with them has been printed.
func parse(f *flag.FlagSet, args []string) (options, error) {
	o := options{replicas: map[quorum.ReplicaID]string{}, zones: map[quorum.ReplicaID]string{}}
	f.StringVar(&o.Volume, "volume", "", "name of the volume")
	f.StringVar(&o.authority, "authority", "", "where the volume's replication record is stored: kube or file:PATH")
	f.StringVar(&o.durability, "durability", "flush", "when a write reaches stable storage: flush or always")
	f.Func("frontend", "protocol for hosts: nvme (NVMe/TCP, the default) or iscsi", o.setFrontend)
	f.StringVar(&o.Listen, "listen", "", "address of the frontend (default :4420 for nvme, :3260 for iscsi)")
	f.StringVar(&o.Snapshots, "snapshots", "", "address at which the targets of clones and restored volumes read this volume's snapshots; empty disables it")
	f.StringVar((*string)(&o.Credentials), "auth", "", "directory with the credentials that hosts must present, see docs/security.md; none when empty")
	f.DurationVar(&o.VerifyEvery, "verify-every", 7*24*time.Hour, "interval between comparisons of the replicas by their block pointers; 0 means only on request")
	f.StringVar(&o.Health, "health", "", "address of /healthz, /readyz and /metrics; empty disables them")
	o.Keys.Flags(f)
	o.settingsFlags(f)
	o.log.Flags(f)
	version.Flag(f)
	if err := f.Parse(args); err != nil {
		return o, err
	}
	o.Frontend, o.AlwaysDurable = cmp.Or(o.Frontend, frontend.NVMe), o.durability == "always"
	if o.Volume == "" || o.authority == "" || (o.size == 0 || len(o.replicas) == 0) && o.authority != "kube" {
		err := fmt.Errorf("cask-target: give --volume, --authority and, unless the Volume says them, --size and at least one --replica")
		fmt.Fprintln(f.Output(), err)
		return o, err
	}
	return o, nil
}

// setFrontend takes one frontend: each of two would ignore the reservations of the
// other's hosts.
func (o *options) setFrontend(s string) error {
	if o.Frontend != "" {
		return fmt.Errorf("a target has one frontend, this one has %s already", o.Frontend)
	}
	return o.Frontend.UnmarshalText([]byte(s))
}

// settingsFlags are for a target without a Volume object to follow.
func (o *options) settingsFlags(f *flag.FlagSet) {
	pair := func(into map[quorum.ReplicaID]string, want string) func(string) error {
		return func(s string) error {
			id, value, ok := strings.Cut(s, "=")
			if !ok || id == "" || value == "" {
				return fmt.Errorf("want %s", want)
			}
			into[quorum.ReplicaID(id)] = value
			return nil
		}
	}
	const only = " (only with --authority=file)"
	f.Uint64Var(&o.size, "size", 0, "size of the volume in bytes; it grows to this size"+only)
	f.StringVar(&o.level, "level", "quorum", "consistency level: one, quorum, all, local or each"+only)
	f.IntVar(&o.minVoters, "min-voters", 0, "minimum number of voting replicas; below it, I/O is suspended; 0 means more than half"+only)
	f.StringVar(&o.zone, "zone", "", "zone of this target, for the level local"+only)
	f.Func("replica", "ID=HOST:PORT of a replica; repeat for each replica"+only, pair(o.replicas, "ID=HOST:PORT"))
	f.Func("replica-zone", "ID=ZONE of a replica, for the levels local and each; repeat for each replica"+only, pair(o.zones, "ID=ZONE"))
	f.Func("limits", `limits of IOPS and bandwidth as JSON, such as {"maxIops":1000}`+only, func(s string) (err error) {
		o.limits, err = targetd.ParseLimits(strings.NewReader(s))
		return err
	})
}

// settings are those of the flags.
func (o options) settings() target.Settings {
	return target.Settings{Addresses: o.replicas, Size: o.size, Limits: o.limits, Layout: volume.Layout{Level: quorum.Level(o.level), MinVoters: o.minVoters,
		Replicas: slices.Sorted(maps.Keys(o.replicas)), Zones: o.zones, Zone: o.zone}}
}
