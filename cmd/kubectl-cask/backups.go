//go:build !without_kubernetes

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cask-storage/cask/internal/app/plugin/restore"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/sys/secretfile"
)

const (
	// unnamedStore is in the IDs of a bucket that is given by flags.
	unnamedStore = "store"
	maxKeyFile   = 1 << 20
)

func backupsCommand(cl *cluster) *cobra.Command {
	c := &cobra.Command{Use: "backups [STORE]", Args: cobra.MaximumNArgs(1), Short: "List the backups in the bucket of one BackupStore, or of all"}
	flags := &bucketFlags{cluster: cl}
	flags.addAll(c)
	output := c.Flags().StringP("output", "o", "table", "table or json")
	c.RunE = func(c *cobra.Command, args []string) error {
		defer flags.close()
		write := map[string]func(io.Writer, []restore.Backup) error{"table": restore.WriteTable, "json": restore.WriteJSON}[strings.ToLower(*output)]
		if write == nil {
			return fmt.Errorf("--output is table or json, not %q", *output)
		}
		namespace := cl.namespace // before a context fills it in
		all, err := listBackups(c.Context(), flags, args)
		if len(all) == 0 && err != nil {
			return err
		}
		all = slices.DeleteFunc(all, func(b restore.Backup) bool { return namespace != "" && b.Claim.Namespace != namespace })
		return errors.Join(write(c.OutOrStdout(), all), err)
	}
	return c
}

// listBackups returns what it could read, also after an error.
func listBackups(ctx context.Context, flags *bucketFlags, stores []string) (all []restore.Backup, err error) {
	if len(stores) == 0 {
		if stores, err = chooseStores(ctx, flags); err != nil {
			return nil, err
		}
	}
	var failed []error
	for _, name := range stores {
		store, err := flags.open(ctx, name)
		if err == nil {
			var found []restore.Backup
			found, err = store.List(ctx)
			all = append(all, found...)
		}
		failed = append(failed, err)
	}
	return all, flags.advise(errors.Join(failed...))
}

func chooseStores(ctx context.Context, flags *bucketFlags) ([]string, error) {
	if flags.direct() {
		return []string{unnamedStore}, nil
	}
	if flags.given.Endpoint != "" {
		return nil, errors.New("--endpoint needs --bucket, or the name of a BackupStore")
	}
	c, err := flags.cluster.connect()
	if err != nil {
		return nil, fmt.Errorf("%w; without a cluster, give --endpoint and --bucket", err)
	}
	names, err := listBackupStores(ctx, c)
	if err == nil && len(names) == 0 {
		err = errors.New("this cluster has no BackupStore; create one for the bucket, or give --endpoint and --bucket")
	}
	return names, err
}

func downloadCommand(cl *cluster) *cobra.Command {
	c := &cobra.Command{Use: "download ID FILE --identity KEYFILE", Args: cobra.ExactArgs(2), Short: "Write a backup to a raw disk image; needs no cluster with --bucket"}
	flags := &bucketFlags{cluster: cl}
	flags.addAll(c)
	keyFile := c.Flags().String("identity", "", "file with the private age key")
	c.RunE = func(c *cobra.Command, args []string) error {
		defer flags.close()
		id, err := backups.ParseID(args[0])
		if err != nil {
			return err
		}
		keys, err := readPrivateKey(*keyFile)
		if err != nil {
			return err
		}
		r, err := openBackup(c.Context(), flags, id, keys)
		if err == nil {
			err = restore.WriteImage(c.Context(), r, args[1])
		}
		if err != nil {
			return flags.advise(err)
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s has the %d bytes of %s\n", args[1], r.Size(), id)
		return err
	}
	return c
}

func openBackup(ctx context.Context, flags *bucketFlags, id backups.ID, keys series.Keys) (*series.Reader, error) {
	store, err := flags.open(ctx, id.Store)
	if err != nil {
		return nil, err
	}
	s, err := series.New(store.Bucket, id.Series, series.Options{Keys: keys})
	if err != nil {
		return nil, err
	}
	return s.Open(ctx, id.Point, id.Member)
}

func readPrivateKey(path string) (series.Keys, error) {
	if path == "" {
		return series.Keys{}, errors.New("--identity must name the file with the private key")
	}
	if strings.Contains(strings.ToUpper(path), "AGE-SECRET-KEY-") { // an error of open would print it
		return series.Keys{}, errors.New("--identity is the name of a file, not the key itself")
	}
	f, err := os.Open(path)
	if err != nil {
		return series.Keys{}, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxKeyFile))
	if err != nil {
		return series.Keys{}, err
	}
	return series.ParseKeys(series.KeyText{Private: secretfile.Line(text)})
}
