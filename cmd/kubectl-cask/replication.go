//go:build !without_kubernetes

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/internal/app/plugin/requests"
)

const replicationArgument = " REPLICATION|NAMESPACE/REPLICATION"

func demoteCommand(cl *cluster) *cobra.Command {
	c := &cobra.Command{Use: "demote" + replicationArgument, Args: cobra.ExactArgs(1),
		Short: "Make a primary a standby without loss, once its claims are detached"}
	return cl.asking(c, func(ctx context.Context, w client.Client, args []string) error {
		return cl.site(c, w, args[0]).Demote(ctx)
	})
}

func promoteCommand(cl *cluster) *cobra.Command {
	c := &cobra.Command{Use: "promote" + replicationArgument, Args: cobra.ExactArgs(1), Short: "Make this site the primary of a Replication"}
	var o requests.Promotion
	c.Flags().BoolVar(&o.Force, "force", false, "although the primary was not demoted; shows the age of the data, and asks")
	c.Flags().BoolVar(&o.Local, "local", false, "with --force: use the data that this site has, because the store is lost")
	c.Flags().Bool("yes", false, "do not ask")
	return cl.asking(c, func(ctx context.Context, w client.Client, args []string) error {
		if o.Local && !o.Force {
			return errors.New("--local may lose data, so it needs --force")
		}
		return cl.site(c, w, args[0]).Promote(ctx, o)
	})
}

func resyncCommand(cl *cluster) *cobra.Command {
	c := &cobra.Command{Use: "resync" + replicationArgument, Args: cobra.ExactArgs(1),
		Short: "Make a superseded primary a standby; its data is kept in VolumeSnapshots"}
	c.Flags().Bool("yes", false, "do not ask")
	return cl.asking(c, func(ctx context.Context, w client.Client, args []string) error {
		return cl.site(c, w, args[0]).Resync(ctx)
	})
}

func (c *cluster) site(cmd *cobra.Command, w client.Client, arg string) requests.Site {
	key := client.ObjectKey{Namespace: c.namespace, Name: strings.ToLower(strings.TrimSpace(arg))}
	if namespace, name, qualified := strings.Cut(key.Name, "/"); qualified {
		key = client.ObjectKey{Namespace: namespace, Name: name}
	}
	return requests.Site{Client: w, Key: key,
		Say:     func(format string, args ...any) { fmt.Fprintf(cmd.OutOrStdout(), format+"\n", args...) },
		Confirm: func() error { return askToContinue(cmd) },
	}
}

// askToContinue reads the answer from standard input, unless the command has --yes.
func askToContinue(cmd *cobra.Command) error {
	if yes, _ := cmd.Flags().GetBool("yes"); yes {
		return nil
	}
	fmt.Fprint(cmd.OutOrStdout(), "Continue? [y/N] ")
	answers := make(chan string, 1)
	go func() { // ends with the input, or with the program
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-cmd.Context().Done():
	case answer := <-answers:
		if answer == "y" || answer == "yes" {
			return nil
		}
	}
	return errors.New("nothing was changed; answer y, or add --yes")
}
