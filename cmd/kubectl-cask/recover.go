//go:build !without_kubernetes

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/internal/app/plugin/explain"
	"github.com/cask-storage/cask/internal/app/plugin/rescue"
)

// recoverCommand creates volumes again from their extents, and revives those without a majority.
func recoverCommand(cl *cluster) *cobra.Command {
	var job rescue.Job
	c := &cobra.Command{
		Use:   "recover [VOLUME | NAMESPACE/CLAIM]...",
		Short: "Create volumes and claims again from the disks, or revive a volume whose majority is gone",
		Long: "Reads the extents that belong to no Volume, without changing them, shows a plan, and asks. It can be repeated.\n" +
			"A volume that exists is revived only if you name it.\n" +
			"The exit status is 1 after an error, 2 if a volume or a disk still needs a decision, and 0 otherwise.",
		Example: "  kubectl cask recover --dry-run\n  kubectl cask recover\n  kubectl cask recover shop/data --accept-loss",
	}
	f := c.Flags()
	f.BoolVar(&job.AcceptLoss, "accept-loss", false, "go on without missing replicas, although writes may be lost")
	claims := f.StringArray("claim", nil, "VOLUME=NAMESPACE/NAME gives a volume this claim, and VOLUME=- gives it none")
	f.StringSliceVar(&job.Without, "without", nil, "VOLUME-rN or VOLUME-rN@NODE: an extent or replica that counts as lost")
	f.StringSliceVar(&job.KeySecrets, "key-secret", nil, "Secret in Cask's namespace with the key of encrypted extents, besides cask-disk-key")
	f.BoolVarP(&job.Yes, "yes", "y", false, "do not ask")
	f.BoolVar(&job.DryRun, "dry-run", false, "only show the plan")
	output := f.StringP("output", "o", "text", "format of the plan: text or json")
	f.DurationVar(&job.Wait, "timeout", 15*time.Minute, "how long to wait until the volumes serve; 0 does not wait")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if job.JSON = *output == "json"; !job.JSON && *output != "text" {
			return fmt.Errorf("--output is %q: use text or json", *output)
		}
		cfg, err := cl.loadConfig()
		if err != nil {
			return err
		}
		if job.Claims, err = parseClaims(*claims, cl.namespace); err != nil {
			return err
		}
		job.Only, job.Without, job.System = normalizeNames(args), normalizeNames(job.Without), cl.system
		job.KeySecrets = normalizeNames(job.KeySecrets)
		job.In, job.Out, job.Progress = cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr()
		if err := connectJob(cfg, &job); err != nil {
			return err
		}
		if err = job.Run(cmd.Context()); errors.Is(err, rescue.ErrIncomplete) {
			return exitStatus(2)
		}
		return err
	}
	return c
}

func normalizeNames(typed []string) (names []string) {
	for _, name := range typed {
		names = append(names, strings.ToLower(strings.TrimSpace(name)))
	}
	return names
}

func parseClaims(flags []string, namespace string) (map[string]types.NamespacedName, error) {
	all := map[string]types.NamespacedName{}
	for _, text := range normalizeNames(flags) {
		volume, claim, both := strings.Cut(text, "=")
		if !both {
			return nil, fmt.Errorf("--claim is %q: write VOLUME=NAMESPACE/NAME, or VOLUME=%s for no claim", text, rescue.NoClaim)
		}
		name, err := rescue.ParseClaim(claim, namespace)
		if err != nil {
			return nil, fmt.Errorf("--claim: %w", err)
		}
		all[strings.TrimSpace(volume)] = name
	}
	return all, nil
}

func connectJob(cfg *rest.Config, job *rescue.Job) error {
	cfg.QPS, cfg.Burst = 50, 100 // a volume takes about ten requests
	s := runtime.NewScheme()
	if err := errors.Join(explain.AddToScheme(s), appsv1.AddToScheme(s)); err != nil {
		return err
	}
	core, err := corev1client.NewForConfig(cfg)
	if err != nil {
		return err
	}
	job.Logs = func(ctx context.Context, pod *corev1.Pod) ([]byte, error) {
		return core.Pods(pod.Namespace).GetLogs(pod.Name, &corev1.PodLogOptions{}).DoRaw(ctx)
	}
	job.Client, err = client.New(cfg, client.Options{Scheme: s})
	return err
}
