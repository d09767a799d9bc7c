//go:build !without_kubernetes

package main

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/rest"

	"github.com/cask-storage/cask/internal/app/plugin/checks"
	"github.com/cask-storage/cask/internal/rules/findings"
)

const exitStatusHelp = "The exit status is 1 after an error, 2 if there is none but something could not be checked, and 0 otherwise."

func preflightCommand(cl *cluster) *cobra.Command {
	var o checks.Options
	c := &cobra.Command{
		Use: "preflight", Args: cobra.NoArgs,
		Short: "Check what will not work on this cluster, before or after an installation",
		Long: "Checks the cluster, and each node with a privileged pod that it deletes again. Settings come from the flags,\n" +
			"then from the installation, then from the chart's defaults.\n" + exitStatusHelp,
		Example: "  kubectl cask preflight --image registry.example/cask-csi:v1   # before an installation\n  kubectl cask preflight                                        # after it",
	}
	f := c.Flags()
	f.StringVar(&o.Image, "image", "", "image cask-csi for the probe (default that of the installation)")
	f.StringSliceVar(&o.PullSecrets, "image-pull-secret", nil, "Secret for the registry, in Cask's namespace")
	f.StringVar(&o.Settings.KubeletDir, "kubelet-dir", "", "planned chart value kubeletDir")
	f.StringVar(&o.Settings.AttachPath, "attach-path", "", "planned chart value attach.path: auto, kernel or user-space")
	f.StringVar(&o.Settings.SELinuxType, "selinux-type", "", "planned chart value seLinuxType")
	f.StringVar(&o.Settings.PoolDirectory, "pool-directory", "", "directory of a planned StoragePool (default /var/lib/cask/pool if there is no pool)")
	f.Int32Var(&o.Settings.Replicas, "replicas", 0, "replicas of a planned StorageClass (default 3 if there is no class)")
	f.StringVarP(&o.Selector, "selector", "l", "", "label selector of the nodes to check (default all)")
	f.IntVar(&o.Parallel, "parallel", 32, "how many nodes to probe at the same time")
	f.DurationVar(&o.NodeTimeout, "node-timeout", 2*time.Minute, "how long to wait for one node, including the image pull")
	c.PreRunE = func(*cobra.Command, []string) error { return o.Validate() }
	return cl.reporting(c, func(ctx context.Context, cfg *rest.Config) (*checks.Report, error) {
		o.Namespace, o.Progress = cl.system, c.ErrOrStderr()
		if !signal.Ignored(syscall.SIGHUP) { // a closed terminal must not leave privileged pods; nohup ignores the signal
			var stop context.CancelFunc
			ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
			defer stop()
		}
		return checks.Preflight(ctx, cfg, o)
	})
}

var errOnlyChecks = errors.New(`this command does not uninstall Cask; with --check it shows what an uninstall would leave or stop.
To uninstall, delete the data first, while Cask runs (see Uninstall in docs/install.md):
  kubectl delete pvc CLAIM                                  # every claim of Cask, after its pods
  kubectl get volumes                                       # wait until there are none
  kubectl delete storagepools --all
  kubectl delete -f cask-operator.yaml --ignore-not-found   # or: helm uninstall cask --namespace cask-system
  kubectl delete storageclass cask`)

func uninstallCommand(cl *cluster) *cobra.Command {
	c := &cobra.Command{
		Use: "uninstall --check", Args: cobra.NoArgs,
		Short: "Show what an uninstall would leave or stop, without changing anything",
		Long:  "Lists what an uninstall would leave or stop. An error is something to remove first.\n" + exitStatusHelp,
	}
	check := c.Flags().Bool("check", false, "only report; this flag is required")
	c.PreRunE = func(*cobra.Command, []string) error {
		if !*check {
			return errOnlyChecks
		}
		return nil
	}
	return cl.reporting(c, func(ctx context.Context, cfg *rest.Config) (*checks.Report, error) {
		return checks.Uninstall(ctx, cfg, cl.system)
	})
}

// describeSelection warns that the commands in a report would reach another cluster than the one that was checked.
func (c *cluster) describeSelection() string {
	var flags []string
	if c.kubeconfig != "" {
		flags = append(flags, "--kubeconfig="+c.kubeconfig)
	}
	if c.context != "" {
		flags = append(flags, "--context="+c.context)
	}
	if len(flags) == 0 {
		return ""
	}
	selection := strings.Join(flags, " ")
	return fmt.Sprintf("For commands to reach this cluster, add %s to kubectl, and %s to helm.", selection, strings.Replace(selection, "--context=", "--kube-context=", 1))
}

// reporting lets cmd run a check, print its report, and exit with the status of its result.
func (c *cluster) reporting(cmd *cobra.Command, check func(context.Context, *rest.Config) (*checks.Report, error)) *cobra.Command {
	output := cmd.Flags().StringP("output", "o", "text", "format of the report: text or json")
	within := cmd.Flags().Duration("timeout", 15*time.Minute, "how long the whole command may take")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *output != "text" && *output != "json" {
			return fmt.Errorf("--output is %q: use text or json", *output)
		}
		if *within <= 0 {
			return fmt.Errorf("--timeout is %s: use a duration such as 15m", *within)
		}
		if len(validation.IsDNS1123Label(c.system)) > 0 {
			return fmt.Errorf("--system-namespace is %q: use the name of a namespace, such as cask-system", c.system)
		}
		cfg, err := c.loadConfig()
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeoutCause(cmd.Context(), *within, fmt.Errorf("no result after %s; raise --timeout", *within))
		defer cancel()
		report, err := check(ctx, cfg)
		if err != nil {
			return err
		}
		report.Note = c.describeSelection()
		write := report.WriteText
		if *output == "json" {
			write = report.WriteJSON
		}
		if err := write(cmd.OutOrStdout()); err != nil {
			return err
		}
		return map[findings.Severity]error{findings.Error: exitStatus(1), findings.NotChecked: exitStatus(2)}[report.Result]
	}
	return cmd
}
