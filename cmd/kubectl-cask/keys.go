//go:build !without_kubernetes

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/keys"
	"github.com/cask-storage/cask/internal/sys/diskkey"
)

// keysCommand changes the keys of encryption at rest.
func keysCommand(cl *cluster) *cobra.Command {
	list := &cobra.Command{Use: "keys", Short: "List the keys of encryption at rest, with the replicas that need them"}
	secret := list.PersistentFlags().String("secret", v1alpha1.DefaultKeySecret, "Secret in Cask's namespace")
	// define makes a command that prints the list after a change.
	define := func(c *cobra.Command, change func(context.Context, client.Client, *keys.State) error, next string) *cobra.Command {
		c.Args = cobra.NoArgs
		cl.asking(c, func(ctx context.Context, w client.Client, _ []string) error {
			s, err := keys.Read(ctx, w, client.ObjectKey{Namespace: cl.system, Name: normalizeNames([]string{*secret})[0]})
			if err == nil && change != nil {
				err = change(ctx, w, s)
			}
			if err != nil {
				return err
			}
			defer fmt.Fprint(c.OutOrStdout(), next)
			return s.Write(c.OutOrStdout())
		})
		timeout := c.Flags().Lookup("timeout")
		timeout.Usage, timeout.DefValue = "how long to wait", time.Minute.String()
		_ = timeout.Value.Set(timeout.DefValue) // it is a duration
		return c
	}
	rotate := &cobra.Command{Use: "rotate", Short: "Add a new key, to which all replicas change; no data is rewritten"}
	file := rotate.Flags().String("key-file", "", "file with the new key (default a random one)")
	list.AddCommand(
		define(rotate, func(ctx context.Context, w client.Client, s *keys.State) error {
			key, err := readNewKey(*file)
			if err != nil {
				return err
			}
			return s.Rotate(ctx, w, key)
		}, "\nSave a copy of the Secret outside the cluster now. When no replica needs a previous key, run: kubectl cask keys prune\n"),
		define(&cobra.Command{Use: "prune", Short: "Remove the previous keys, if no replica needs them"},
			func(ctx context.Context, w client.Client, s *keys.State) error { return s.Prune(ctx, w) }, ""))
	return define(list, nil, "")
}

func readNewKey(file string) (diskkey.Key, error) {
	if file == "" {
		return diskkey.ParseKey([]byte(diskkey.Generate()))
	}
	ring, err := diskkey.Load(file)
	if err != nil {
		return diskkey.Key{}, err
	}
	return ring[0], nil
}
