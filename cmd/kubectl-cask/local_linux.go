package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/pkg/attach"
	"github.com/cask-storage/cask/pkg/local"
	"github.com/cask-storage/cask/pkg/quorum"
)

// background are the settings that commands pass on to the processes that they start.
type background struct {
	dir string // of the volume
	log *logs.Options
}

// localCommand runs a volume on this machine without Kubernetes.
func localCommand(log *logs.Options) *cobra.Command {
	c := &cobra.Command{Use: "local", Short: "Run a volume on this machine, without Kubernetes"}
	b := &background{log: log}
	c.PersistentFlags().StringVar(&b.dir, "dir", "", "directory of the volume (default the one started last)")
	c.PersistentPreRunE = func(c *cobra.Command, args []string) (err error) {
		c.Root().PersistentPreRun(c, args) // cobra runs the nearest one only
		b.dir, err = local.ResolveDir(b.dir)
		return err
	}
	for _, sub := range []func(*background) *cobra.Command{
		localUp, localDown, localStatus, localVerify, localRepair, localResize, localLimits, localAttach, localDetach, localSupervise, localServe, localHelper,
	} {
		c.AddCommand(sub(b))
	}
	return c
}

// start is how a background process of this binary is started.
func (b *background) start(sub string) (local.Options, error) {
	exe, err := os.Executable()
	return local.Options{Dir: b.dir, Exe: exe, Args: append([]string{"local", sub, "--dir=" + b.dir}, b.log.Args()...)}, err
}

func localUp(b *background) *cobra.Command {
	var size, record string
	var asJSON bool
	spec := local.Spec{Name: "local"}
	c := &cobra.Command{Use: "up", Short: "Start the volume, and create it if it does not exist", Args: cobra.NoArgs}
	f := c.Flags()
	f.IntVar(&spec.Replicas, "replicas", 3, "number of replicas, each in its own process")
	f.StringVar(&size, "size", "", "size of the volume (default 4Gi, or its current size)")
	f.StringVar((*string)(&spec.Consistency), "consistency", string(quorum.Quorum), "consistency level: one, quorum or all")
	f.StringVar(&spec.Zones, "zones", "", "with quorum: local or each; the replicas alternate between two simulated zones, and the target is in the first")
	f.IntVar(&spec.MinVoters, "min-voters", 0, "minimum number of voting replicas; below it, I/O is suspended (default more than half)")
	f.StringVar(&spec.Durability, "durability", "flush", "when a write reaches stable storage: flush or always")
	f.StringVar(&spec.Compression, "compression", "lz4", "compression algorithm: lz4, zstd or off")
	f.StringVar(&record, "record-size", "", "unit in which replicas write data, 4Ki to 128Ki (default 8Ki, or its current record size)")
	f.StringVar(&spec.Frontend, "frontend", "nvme", "protocol for hosts: nvme (NVMe/TCP) or iscsi")
	f.BoolVar(&spec.Encrypt, "encrypt", false, "encrypt the connections between target and replicas")
	f.BoolVar(&asJSON, "json", false, "print the state as JSON")
	c.RunE = func(c *cobra.Command, _ []string) error {
		var err error
		if f.Changed("size") {
			if spec.Size, err = parseSize(size); err != nil {
				return err
			}
		}
		if f.Changed("record-size") {
			if spec.RecordSize, err = parseSize(record); err != nil {
				return err
			}
		}
		o, err := b.start("supervise")
		if err != nil {
			return err
		}
		o.Spec, o.Given = spec, f.Changed
		o.Progress = func(format string, args ...any) { fmt.Fprintf(c.ErrOrStderr(), format+"\n", args...) }
		st, err := local.Up(c.Context(), o)
		if err != nil {
			return err
		}
		return printState(c, st, asJSON)
	}
	return c
}

// printState prints it for people, or for programs.
func printState(c *cobra.Command, st local.State, asJSON bool) error {
	if !asJSON {
		return st.Write(c.OutOrStdout())
	}
	e := json.NewEncoder(c.OutOrStdout())
	e.SetIndent("", "  ")
	return e.Encode(st)
}

func parseSize(s string) (uint64, error) {
	q, err := resource.ParseQuantity(s)
	if err != nil || q.Sign() <= 0 {
		return 0, fmt.Errorf("%q is not a size such as 4Gi", s)
	}
	return uint64(q.Value()), nil
}

// bounded gives a command that stops something a minute.
func bounded(c *cobra.Command) (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.Context(), time.Minute)
}

func localDown(b *background) *cobra.Command {
	return &cobra.Command{Use: "down", Short: "Stop the volume and keep its data", Args: cobra.NoArgs, RunE: func(c *cobra.Command, _ []string) error {
		ctx, cancel := bounded(c)
		defer cancel()
		err := local.Down(ctx, b.dir)
		if errors.Is(err, local.ErrNotRunning) {
			fmt.Fprintf(c.ErrOrStderr(), "nothing runs in %s\n", b.dir)
			return nil
		}
		return err
	}}
}

func localStatus(b *background) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{Use: "status", Short: "Show the volume's address and processes", Args: cobra.NoArgs, RunE: func(c *cobra.Command, _ []string) error {
		st, err := local.ReadState(b.dir)
		if err != nil {
			return err
		}
		if text := st.Resizing(c.Context()); text != "" && !asJSON {
			fmt.Fprintf(c.OutOrStdout(), "resize    %s\n", text)
		}
		return printState(c, st, asJSON)
	}}
	c.Flags().BoolVar(&asJSON, "json", false, "print the state as JSON")
	return c
}

func localVerify(b *background) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{Use: "verify", Short: "Verify that the replicas are identical, by their ZFS block pointers", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			v, err := local.Verify(c.Context(), b.dir)
			if err != nil {
				return err
			}
			if asJSON {
				err = json.NewEncoder(c.OutOrStdout()).Encode(v)
			} else {
				_, err = fmt.Fprintln(c.OutOrStdout(), v.Text())
			}
			return errors.Join(err, local.Outcome(v))
		}}
	c.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return c
}

func localResize(b *background) *cobra.Command {
	within := time.Minute
	c := &cobra.Command{Use: "resize SIZE", Short: "Expand the volume to SIZE while it is in use", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			size, err := parseSize(args[0])
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), within)
			defer cancel()
			if err := local.Resize(ctx, b.dir, size, func(text string) { fmt.Fprintln(c.ErrOrStderr(), text) }); err != nil {
				return err
			}
			st, err := local.ReadState(b.dir)
			if err != nil {
				return err
			}
			out := c.OutOrStdout()
			fmt.Fprintf(out, "volume    %s has %d bytes\n", st.Name, st.Size)
			if st.Device != "" {
				fmt.Fprintf(out, "next      %s has them in a moment; the file system on it: resize2fs %s (ext4), or xfs_growfs on where it is mounted\n", st.Device, st.Device)
			}
			return nil
		}}
	c.Flags().DurationVar(&within, "timeout", within, "how long to wait; after that, the operation continues in the background")
	return c
}

func localAttach(b *background) *cobra.Command {
	var shared string
	c := &cobra.Command{Use: "attach", Short: "Attach the volume as a block device", Args: cobra.NoArgs, RunE: func(c *cobra.Command, _ []string) error {
		o, err := b.start("serve-attach")
		if err != nil {
			return err
		}
		o.Args = append(o.Args, "--shared="+shared)
		dev, err := local.AttachShared(c.Context(), o, shared)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(c.OutOrStdout(), dev)
		return err
	}}
	c.Flags().StringVar(&shared, "shared", "", "attach as one of several hosts that write, with this name; each name gets its own device")
	return c
}

func localDetach(b *background) *cobra.Command {
	return &cobra.Command{Use: "detach", Short: "Remove the block device", Args: cobra.NoArgs, RunE: func(c *cobra.Command, _ []string) error {
		ctx, cancel := bounded(c)
		defer cancel()
		return local.Detach(ctx, b.dir)
	}}
}

func localSupervise(b *background) *cobra.Command {
	return &cobra.Command{Use: "supervise", Hidden: true, Args: cobra.NoArgs, RunE: func(c *cobra.Command, _ []string) error {
		exe, err := os.Executable()
		if err != nil {
			return err
		}
		return local.Supervisor{Dir: b.dir, Bin: filepath.Dir(exe), Args: b.log.Args()}.Run(c.Context())
	}}
}

func localServe(b *background) *cobra.Command {
	var shared string
	c := &cobra.Command{Use: "serve-attach", Hidden: true, Args: cobra.NoArgs, RunE: func(c *cobra.Command, _ []string) error {
		gotune.SetTimerSlack(gotune.GoSlack)
		o, err := b.start(localHelper(b).Use)
		if err != nil {
			return err
		}
		go gotune.FitProcs(c.Context(), gotune.CPU) // ends with the command
		return local.AttachServer{Dir: b.dir, Helper: append([]string{o.Exe}, o.Args...), Shared: shared}.Run(c.Context())
	}}
	c.Flags().StringVar(&shared, "shared", "", "name of the host, if several write")
	return c
}

func localHelper(*background) *cobra.Command {
	return &cobra.Command{Use: "attach-helper", Hidden: true, Args: cobra.NoArgs, RunE: func(c *cobra.Command, _ []string) error {
		return attach.RunHelper(c.InOrStdin(), c.OutOrStdout())
	}}
}
