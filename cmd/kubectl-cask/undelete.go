//go:build !without_kubernetes

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/claims"
	"github.com/cask-storage/cask/internal/app/plugin/undelete"
	"github.com/cask-storage/cask/internal/rules/bin"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// namedNamespace is the value of --namespace, without the default of the context.
func namedNamespace(c *cobra.Command, cl *cluster) string {
	if c.Flags().Changed("namespace") {
		return cl.namespace
	}
	return ""
}

func undeleteCommand(cl *cluster) *cobra.Command {
	c := &cobra.Command{
		Use: "undelete [VOLUME|CLAIM|NAMESPACE/CLAIM]", Args: cobra.MaximumNArgs(1),
		Short: "List the recycle bin, or bring a deleted claim back",
		Long:  "A deleted claim is in the recycle bin for the time that keepDeleted of its StorageClass declares.\nAfter an interruption, run the command again.",
	}
	as := c.Flags().String("as", "", "another `name` for the claim: NAME in its former namespace, or NAMESPACE/NAME")
	cl.asking(c, func(ctx context.Context, w client.Client, args []string) error {
		if len(args) == 0 && *as != "" {
			return errors.New("--as needs the deleted claim or its volume as an argument")
		}
		if len(args) == 0 {
			volumes, err := undelete.List(ctx, w, namedNamespace(c, cl))
			if err != nil {
				return err
			}
			return undelete.Write(c.OutOrStdout(), volumes, time.Now())
		}
		found, err := findInBin(ctx, w, args, cl.namespace)
		if err != nil {
			return err
		}
		b, err := chooseBinding(&found[0], *as, cl.namespace)
		if err != nil {
			return err
		}
		return bringBack(ctx, w, &found[0], b, c.OutOrStdout())
	})
	c.Flags().Lookup("timeout").Usage = "how long to wait"
	return c
}

func findInBin(ctx context.Context, r client.Reader, names []string, namespace string) (found []v1alpha1.Volume, err error) {
	volumes, err := undelete.List(ctx, r, "")
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		v, err := undelete.Find(volumes, name, namespace)
		if err != nil {
			return nil, err
		}
		found = append(found, v)
	}
	return found, nil
}

// chooseBinding moves data to another namespace only if as names it.
func chooseBinding(v *v1alpha1.Volume, as, namespace string) (b pv.Binding, err error) {
	var name types.NamespacedName
	if former, err := claims.ParseName(v.Spec.Claim, ""); err == nil {
		namespace = former.Namespace
	}
	if as != "" {
		if name, err = claims.ParseName(as, namespace); err != nil {
			return b, fmt.Errorf("--as: %w", err)
		}
	}
	return undelete.BindingFor(v, name)
}

func bringBack(ctx context.Context, w client.Client, v *v1alpha1.Volume, b pv.Binding, out io.Writer) error {
	claim, err := undelete.Run(ctx, w, v, b)
	switch {
	case errors.Is(err, claims.ErrTaken):
		return fmt.Errorf("%w; choose another with --as NAME, or delete that claim and run: kubectl cask undelete %s", err, v.Name)
	case err != nil:
		return err
	case claim != b.Claim():
		return fmt.Errorf("volume %s is out of the recycle bin, but it already has the claim %s; use that one", v.Name, claim)
	}
	fmt.Fprintf(out, "Claim %s is bound to volume %s.\n", claim, v.Name)
	if b.ReclaimPolicy == corev1.PersistentVolumeReclaimRetain {
		fmt.Fprintln(out, "Its PersistentVolume has the reclaim policy Retain. The labels and annotations of a claim return only under its former name.")
	}
	return nil
}

func purgeCommand(cl *cluster) *cobra.Command {
	c := &cobra.Command{Use: "purge VOLUME|CLAIM|NAMESPACE/CLAIM...", Short: "Delete the data of volumes in the recycle bin now"}
	all := c.Flags().Bool("all", false, "purge the whole recycle bin; with --namespace, only the claims of that namespace")
	yes := c.Flags().Bool("yes", false, "confirm that the data will be deleted")
	c.Args = func(_ *cobra.Command, args []string) error {
		if *all == (len(args) > 0) {
			return errors.New("name what to purge, or use --all; `kubectl cask undelete` lists the recycle bin")
		}
		return nil
	}
	cl.asking(c, func(ctx context.Context, w client.Client, args []string) error {
		volumes, err := findInBin(ctx, w, args, cl.namespace)
		if *all {
			volumes, err = undelete.List(ctx, w, namedNamespace(c, cl))
			volumes = slices.DeleteFunc(volumes, func(v v1alpha1.Volume) bool { return !bin.Holds(&v) })
		}
		if err != nil {
			return err
		}
		if *yes && len(volumes) > 0 {
			return purgeAll(ctx, w, volumes, c.OutOrStdout())
		}
		if err := undelete.Write(c.OutOrStdout(), volumes, time.Now()); err != nil || len(volumes) == 0 {
			return err
		}
		return errors.New("a purge deletes the data of these volumes permanently; to do that, add --yes")
	})
	c.Flags().Lookup("timeout").Usage = "how long to wait"
	return c
}

func purgeAll(ctx context.Context, w client.Client, volumes []v1alpha1.Volume, out io.Writer) error {
	snapshots, err := undelete.CountSnapshots(ctx, w)
	if err != nil {
		return err
	}
	var failures []error
	for _, v := range volumes {
		if err := undelete.Purge(ctx, w, &v); err != nil {
			failures = append(failures, err)
			continue
		}
		fmt.Fprintf(out, "Volume %s of claim %s is purged.\n", v.Name, v.Spec.Claim)
		if snapshots[v.Name] > 0 {
			fmt.Fprintf(out, "Its data stays until its snapshots are deleted; see: kubectl cask snapshots %s\n", v.Name)
		}
	}
	return errors.Join(failures...)
}
