//go:build !without_kubernetes

package main

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/internal/app/plugin/claims"
	"github.com/cask-storage/cask/internal/app/plugin/diskimage"
	"github.com/cask-storage/cask/internal/app/plugin/explain"
	"github.com/cask-storage/cask/internal/app/plugin/transfer"
	"github.com/cask-storage/cask/internal/rules/settings"
	"github.com/cask-storage/cask/pkg/store"
)

// sizeFlag is a number of bytes.
type sizeFlag int64

func (s *sizeFlag) Type() string   { return "size" }
func (s *sizeFlag) String() string { return strconv.FormatInt(int64(*s), 10) }

func (s *sizeFlag) Set(text string) error {
	n, err := settings.ParseSize(text)
	*s = sizeFlag(n)
	return err
}

// transferFlags adds the flags that import and export share.
func transferFlags(c *cobra.Command, classUsage string) *transfer.Cluster {
	t := new(transfer.Cluster)
	c.Flags().StringVar(&t.Class, "storage-class", "", classUsage)
	c.Flags().StringVar(&t.Image, "image", "", "container image of cask-mover (default that of the installation)")
	c.Flags().DurationVar(&t.Patience, "timeout", 5*time.Minute, "how long to wait for the temporary pod and its volume; the copy has no limit")
	return t
}

func (c *cluster) connectTransfer(cmd *cobra.Command, t *transfer.Cluster) error {
	cfg, err := c.loadConfig()
	if err != nil {
		return err
	}
	types := runtime.NewScheme()
	if err := errors.Join(explain.AddToScheme(types), batchv1.AddToScheme(types)); err != nil {
		return err
	}
	t.Exec, t.System, t.Progress = transfer.NewExec(cfg), c.system, cmd.ErrOrStderr()
	t.Client, err = client.New(cfg, client.Options{Scheme: types})
	return err
}

func importCommand(cl *cluster) *cobra.Command {
	c := &cobra.Command{
		Use: "import FILE CLAIM|NAMESPACE/CLAIM", Args: cobra.ExactArgs(2),
		Short: "Create a claim from a disk image, raw or qcow2",
		Long: "The data goes through the API server. The claim is created when all of it has been written and read back.\n" +
			"It is ReadWriteOnce. To fill a share, copy the files from this claim in a pod that mounts both.",
	}
	t := transferFlags(c, "StorageClass of the claim (default the cluster's default class, or the only one of Cask)")
	var r transfer.ImportRequest
	c.Flags().StringVar(&r.VolumeMode, "volume-mode", "", "Block or Filesystem (default Filesystem for an image of ext4 or xfs, otherwise Block)")
	c.Flags().Var((*sizeFlag)(&r.Size), "size", "size of the claim, such as 20Gi (default that of the disk in the image)")
	format := c.Flags().String("format", "", "raw or qcow2 (default by the file's content)")
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if r.Image, err = diskimage.Open(c.Context(), args[0], diskimage.Options{Format: *format, MaxSize: int64(store.MaxVolumeSize)}); err != nil {
			return err
		}
		defer r.Image.Close()
		if err := cl.connectTransfer(c, t); err != nil {
			return err
		}
		if r.Claim, err = claims.ParseName(args[1], cl.namespace); err != nil {
			return err
		}
		result, err := t.Import(c.Context(), r)
		if err == nil {
			_, err = fmt.Fprintln(c.OutOrStdout(), result)
		}
		return err
	}
	return c
}

func exportCommand(cl *cluster) *cobra.Command {
	c := &cobra.Command{
		Use: "export SNAPSHOT FILE", Args: cobra.ExactArgs(2),
		Short: "Write a snapshot to a sparse raw image",
		Long:  "The data goes through the API server. FILE is created when all of it has been written and read back.",
	}
	t := transferFlags(c, "StorageClass of the temporary claim (default that of the snapshot's claim)")
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := cl.connectTransfer(c, t); err != nil {
			return err
		}
		x, err := explain.FindSnapshot(c.Context(), t.Client, cl.name(args[0]))
		if err != nil {
			return err
		}
		result, err := t.Export(c.Context(), x, args[1])
		if err == nil {
			_, err = fmt.Fprintln(c.OutOrStdout(), result)
		}
		return err
	}
	return c
}
