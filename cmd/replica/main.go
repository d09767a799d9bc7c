// Command cask-replica keeps one copy of one volume on an extent.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/cask-storage/cask/internal/app/replicad"
	"github.com/cask-storage/cask/internal/rules/inspection"
	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/internal/sys/version"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// gcPercent: Go's heap is mostly the tail of operations and the journal's tables, which
// cost nothing to look through; at the default it would grow to twice their size.
const gcPercent = 20

type options struct {
	replicad.Config
	log    logs.Options
	engine dmu.Options
	replay string // path of an extent
	// inspect has names of extents, separated by commas.
	inspect string

	// afterOpen may be nil. An open must not wait for space: no target could be told why.
	afterOpen func(*dmu.Store)
}

func main() {
	gotune.SetTimerSlack(gotune.CgoSlack)
	debug.SetGCPercent(gcPercent)
	o, err := parse(flag.NewFlagSet("cask-replica", flag.ExitOnError), os.Args[1:])
	if err != nil {
		os.Exit(2)
	}
	o.Log = o.log.Start(os.Stderr)
	if o.replay != "" {
		if err := o.replayExtent(os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, "cask-replica:", err)
			os.Exit(1)
		}
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if o.inspect != "" {
		if err := o.inspectExtents(ctx, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, "cask-replica:", err)
			os.Exit(1)
		}
		return
	}
	o.WaitsForSpace = dmu.WaitsForSpace
	o.afterOpen = func(s *dmu.Store) {
		dmu.WaitForSpace(ctx)
		if s.KeyID() != "" {
			go o.DiskKeys.Follow(ctx, s, o.Log) // ends with ctx
		}
	}
	o.OpenStore, o.CreateStore = o.open, o.create
	if err := replicad.Run(ctx, o.Config); err != nil {
		o.Log.Error("the replica has stopped", "volume", o.Volume, "replica", o.Replica, "err", err)
		os.Exit(1)
	}
}

// parse reads the flags; what is wrong with them has been printed.
func parse(f *flag.FlagSet, args []string) (options, error) {
	var o options
	f.StringVar(&o.Volume, "volume", "", "name of the volume")
	f.StringVar(&o.Replica, "replica", "", "ID of the replica within the volume")
	f.StringVar(&o.Listen, "listen", ":4500", "address to listen on for targets")
	f.StringVar(&o.Health, "health", "", "address of /healthz, /readyz; empty disables them")
	f.StringVar(&o.Socket, "ioc", "", "socket of the IO container; when empty the pool directory is used directly")
	f.StringVar(&o.PoolDir, "pool-dir", "", "pool directory, as seen by this process")
	f.StringVar(&o.Place, "extent-dir", "", "this replica's directory of the IO container, which passes its extent as an open file; instead of --ioc and --pool-dir")
	f.StringVar(&o.Dataset, "zvol", "", "pool/dataset of the node's ZFS below which the volume is kept, instead of in an extent")
	f.Uint64Var(&o.engine.Memory, "memory", dmu.DefaultMemory, "bytes of memory that this process may use")
	f.StringVar(&o.Compression, "compression", "lz4", "compression of a new volume: lz4, zstd or off")
	blockSize := f.Uint("block-size", dmu.DefaultBlockSize, "record size of a new volume in bytes, a power of two")
	f.BoolVar(&o.Deduplicate, "deduplicate", false, "store equal records of a new volume once; needs a --block-size of at least 65536")
	f.StringVar((*string)(&o.DiskKeys), "disk-keys", os.Getenv(inspection.KeysVariable), "file with the key of encryption at rest, or directory with the files key and previous*; a new volume is encrypted")
	f.TextVar(&o.engine.IO, "io-engine", dmu.IOAuto, "io_uring, aio, threads, or auto: the first of them that the kernel and seccomp allow")
	f.DurationVar(&o.ScrubEvery, "scrub-every", 30*24*time.Hour, "time from the end of one scrub to the start of the next; 0 disables scrubs and pauses a running one")
	f.BoolVar(&o.engine.NoJournal, "no-journal", false, "persist writes with the ZFS intent log (ZIL) instead of the journal; slower")
	f.StringVar(&o.replay, "replay", "", "bring this extent's file up to date after a crash, so that stock ZFS can import it, and exit")
	f.BoolVar(&o.engine.AcceptLoss, "accept-loss", false, "with --replay: if damage stops the replay, keep what can be read and discard the rest")
	f.StringVar(&o.inspect, "inspect", "", "print a line of JSON about each of these extents, VOLUME-rN separated by commas, without changing them, and exit; needs --ioc or --pool-dir")
	o.Keys.Flags(f)
	o.log.Flags(f)
	version.Flag(f)
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if err := o.check(); err != nil {
		fmt.Fprintln(f.Output(), err)
		return o, err
	}
	o.BlockSize = uint32(*blockSize)
	o.engine.BlockSize, o.engine.Compression, o.engine.Deduplicate = o.BlockSize, o.Compression, o.Deduplicate
	return o, nil
}

func (o options) check() error {
	switch {
	case o.replay != "":
	case o.inspect != "" && o.Socket == "" && o.PoolDir == "":
		return errors.New("cask-replica: --inspect needs --ioc SOCKET or --pool-dir DIRECTORY")
	case o.inspect != "":
	case o.engine.AcceptLoss:
		return errors.New("cask-replica: --accept-loss needs --replay FILE")
	case o.Dataset != "" && o.Deduplicate:
		return errors.New("cask-replica: --zvol cannot have --deduplicate; set the property dedup on its dataset")
	case o.Volume == "" || o.Replica == "" || o.PoolDir == "" && o.Place == "" && o.Dataset == "":
		return errors.New("cask-replica: give --volume, --replica and --extent-dir, --pool-dir or --zvol")
	}
	return nil
}
