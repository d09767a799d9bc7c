//go:build !without_kubernetes

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/internal/app/plugin/explain"
	"github.com/cask-storage/cask/internal/sys/kubelogs"
)

// commands are the constructors of the subcommands that speak to a cluster.
var commands = []func(cl *cluster) *cobra.Command{
	keygenCommand,
	backupsCommand, restoreCommand, downloadCommand,
	volumesCommand, explainCommand, whyCommand, verifyCommand, repairCommand, poolsCommand, snapshotsCommand, diffCommand, rollbackCommand,
	promoteCommand, demoteCommand, resyncCommand,
	undeleteCommand, purgeCommand, keysCommand, importCommand, exportCommand,
	rebalanceCommand, recoverCommand, preflightCommand, uninstallCommand,
}

// useLog has the libraries of Kubernetes log through l.
func useLog(l *slog.Logger) { kubelogs.Use(l) }

// cluster is how to reach the API server; it is asked for the first time when a
// subcommand needs it.
type cluster struct {
	kubeconfig, context, namespace, system string

	reader client.Reader // set by tests
}

// loadConfig reads the kubeconfig, and fills in the namespace.
func (c *cluster) loadConfig() (*rest.Config, error) {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = c.kubeconfig
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &clientcmd.ConfigOverrides{CurrentContext: c.context})
	cfg, err := loader.ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("no cluster to ask; set KUBECONFIG or --kubeconfig (or use `cask local`): %w", err)
	}
	if c.namespace == "" {
		if c.namespace, _, err = loader.Namespace(); err != nil {
			return nil, fmt.Errorf("kubeconfig: %w", err)
		}
	}
	return cfg, nil
}

// connect returns a client, and fills in the namespace.
func (c *cluster) connect() (client.Reader, error) {
	if c.reader != nil {
		return c.reader, nil
	}
	cfg, err := c.loadConfig()
	if err != nil {
		return nil, err
	}
	s := runtime.NewScheme()
	if err := explain.AddToScheme(s); err != nil {
		return nil, err
	}
	return client.New(cfg, client.Options{Scheme: s})
}

func (c *cluster) name(arg string) explain.Name {
	return explain.Name{Namespace: c.namespace, Name: arg, System: c.system}
}

// volume finds the name of the Volume that an argument means.
func (c *cluster) volume(ctx context.Context, r client.Reader, arg string) (string, error) {
	f, err := explain.Gather(ctx, r, c.name(arg))
	if err != nil {
		return "", err
	}
	if f.Volume == nil {
		return "", fmt.Errorf("%s has no Volume yet; see: cask explain %s", arg, arg)
	}
	if f.Volume.InBin() && arg != f.Volume.Name {
		return "", fmt.Errorf("claim %s was deleted; see: cask undelete", arg)
	}
	return f.Volume.Name, nil
}

// asking makes cmd one that asks a target for something, and waits for it.
func (c *cluster) asking(cmd *cobra.Command, run func(ctx context.Context, w client.Client, args []string) error) *cobra.Command {
	within := cmd.Flags().Duration("timeout", time.Hour, "how long to wait; after that, the operation continues in the background")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r, err := c.connect()
		if err != nil {
			return err
		}
		w, ok := r.(client.Client)
		if !ok {
			return errors.New("the cluster cannot be written to")
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), *within)
		defer cancel()
		return run(ctx, w, args)
	}
	return cmd
}
