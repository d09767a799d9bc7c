package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"filippo.io/age"
	"github.com/spf13/cobra"
)

func keygenCommand(*cluster) *cobra.Command {
	return &cobra.Command{
		Use: "keygen FILE", Args: cobra.ExactArgs(1),
		Short: "Create a key pair for a BackupStore: write the private key to FILE, and print the public key",
		RunE: func(cmd *cobra.Command, args []string) error {
			key, err := age.GenerateX25519Identity()
			if err != nil {
				return err
			}
			if err := writeNewFile(args[0], fmt.Sprintf("# public key: %s\n%s\n", key.Recipient(), key)); err != nil {
				return err
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "Keep a copy of %s outside the cluster. Without it, no backup can be restored.\n", args[0])
			_, err = fmt.Fprintln(cmd.OutOrStdout(), key.Recipient())
			return err
		},
	}
}

// writeNewFile never replaces a file: it may have the only key of existing backups.
func writeNewFile(name, text string) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists, and may have the key of existing backups; choose another name", name)
	}
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close())
}
