//go:build !without_kubernetes

package main

import (
	"context"

	"github.com/spf13/cobra"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/internal/verification"
)

// verifyCommand has a volume's replicas compared and waits for the result.
func verifyCommand(cl *cluster) *cobra.Command {
	c := &cobra.Command{
		Use: "verify VOLUME|CLAIM|NAMESPACE/CLAIM", Args: cobra.ExactArgs(1),
		Short: "Compare a volume's replicas by their file systems' block pointers",
	}
	return cl.asking(c, func(ctx context.Context, w client.Client, args []string) error {
		volume, err := cl.volume(ctx, w, args[0])
		if err != nil {
			return err
		}
		st, err := verification.Run(ctx, w, volume)
		if err != nil {
			return err
		}
		return verification.Write(c.OutOrStdout(), st)
	})
}
