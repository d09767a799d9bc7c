//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/cask-storage/cask/internal/app/csid/fscheck"
)

func checkCommand() *cobra.Command {
	var o fscheck.Options
	var terminationLog string
	c := &cobra.Command{
		Use: "check DEVICE", Short: "replays the journal of a restored volume and checks its file system; started by drills", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			o.Device = args[0]
			result, err := fscheck.Run(c.Context(), o)
			if err != nil {
				return err
			}
			text, err := json.Marshal(result)
			if err != nil {
				return err
			}
			if terminationLog == "" {
				_, err := fmt.Fprintf(c.OutOrStdout(), "%s\n", text)
				return err
			}
			return os.WriteFile(terminationLog, text, 0o600)
		},
	}
	c.Flags().IntVar(&o.MemoryMiB, "memory-mib", 0, "memory that xfs_repair may use; 0: it decides")
	c.Flags().StringVar(&terminationLog, "termination-log", "", "write to this file for the pod's status, and not to standard output")
	return c
}
