//go:build !without_kubernetes

package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/internal/app/plugin/restore"
	"github.com/cask-storage/cask/internal/rules/backups"
)

// restoreFlags are those of kubectl cask restore.
type restoreFlags struct {
	bucketFlags
	restore.Options
	store        string
	only, dryRun bool
	timeout      time.Duration
}

func restoreCommand(cl *cluster) *cobra.Command {
	c := &cobra.Command{Use: "restore ID", Args: cobra.ExactArgs(1), Short: "Create a claim from a backup, or all claims of its group",
		Long: "Create a claim from a backup, or all claims of its group. `kubectl cask backups` shows the IDs.\n" +
			"A claim gets the namespace, name and class that it had, unless flags say otherwise."}
	f := &restoreFlags{bucketFlags: bucketFlags{cluster: cl}}
	f.addEndpoint(c)
	c.Flags().StringVar(&f.Name, "name", "", "name of the new claim")
	c.Flags().StringVar(&f.Suffix, "suffix", "", "text to append to the name of each claim, such as --suffix=-copy")
	c.Flags().StringVar(&f.StorageClass, "storage-class", "", "StorageClass of the new claims")
	c.Flags().StringVar(&f.store, "store", "", "BackupStore of this cluster that has the bucket, in place of the one in the ID")
	c.Flags().BoolVar(&f.only, "only", false, "restore this member of a group without the others")
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "check and print the objects, and create nothing")
	c.Flags().DurationVar(&f.timeout, "timeout", 2*time.Minute, "how long to wait until the cluster has found the backup")
	c.RunE = func(c *cobra.Command, args []string) error {
		defer f.close()
		f.Namespace, f.Run = cl.namespace, strings.ToLower(rand.Text()[:8]) // before a context fills the namespace in
		claims, err := f.prepare(c.Context(), args[0])
		if err != nil {
			return f.advise(err)
		}
		if claims.Out = c.OutOrStdout(); f.dryRun {
			return claims.Print()
		}
		ctx, cancel := context.WithTimeout(c.Context(), f.timeout)
		defer cancel()
		return claims.Create(ctx)
	}
	return c
}

// prepare finds the backups and checks their objects.
func (f *restoreFlags) prepare(ctx context.Context, text string) (claims restore.Claims, err error) {
	id, err := backups.ParseID(text)
	if err != nil {
		return claims, err
	}
	id.Store = cmp.Or(strings.ToLower(strings.TrimSpace(f.store)), id.Store)
	if err := id.Check(); err != nil {
		return claims, err
	}
	r, err := f.cluster.connect()
	if err != nil {
		return claims, err
	}
	var writes bool
	if claims.Client, writes = r.(client.Client); !writes {
		return claims, errors.New("the cluster cannot be written to")
	}
	if claims.Store, err = getBackupStore(ctx, r, id.Store); err != nil {
		return claims, fmt.Errorf("%w; --store names it", err)
	}
	all, err := f.find(ctx, r, id)
	if err != nil {
		return claims, err
	}
	if claims.Items, err = restore.Plan(all, f.Options); err != nil {
		return claims, err
	}
	return claims, claims.Check(ctx)
}

// find asks the bucket only about backups that the cluster does not know.
func (f *restoreFlags) find(ctx context.Context, c client.Reader, id backups.ID) ([]restore.Backup, error) {
	all, err := restore.FindInCluster(ctx, c, id)
	if err != nil || len(all) > 0 {
		return slices.DeleteFunc(all, func(b restore.Backup) bool { return f.only && b.ID != id.String() }), err
	}
	store, err := f.open(ctx, id.Store)
	if err != nil {
		return nil, err
	}
	if all, err = store.Find(ctx, id); err != nil || f.only || len(all) > 1 {
		return all, err
	}
	return store.Group(ctx, all[0])
}
