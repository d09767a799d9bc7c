//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/cask-storage/cask/internal/app/attachd"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/pkg/attach"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

const (
	defaultRunDir = "/var/lib/kubelet/plugins/csi.cask.storage/attach"
	listTimeout   = 5 * time.Second
)

func attachCommand(l *logs.Options) *cobra.Command {
	var a attachd.Agent
	var alone bool
	c := &cobra.Command{
		Use: "attach", Short: "the attach agent of a node", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if !slices.Contains([]string{agent.ChooseAuto, agent.ChooseKernel, agent.ChooseUser}, a.Path) {
				return fmt.Errorf("--path is %q: use auto, kernel or user", a.Path)
			}
			if !alone {
				again := func() *exec.Cmd { return self(append(slices.Clone(os.Args[1:]), "--alone")...) }
				return attachd.Supervise(c.Context(), again, logger("supervisor"))
			}
			a.Child = func(dir string) *exec.Cmd {
				return self(append([]string{childCommand().Use, "--dir", dir}, l.Args()...)...)
			}
			a.Log, a.Identity = logger("agent"), podIdentity()
			return a.Run(c.Context())
		},
	}
	c.Flags().StringVar(&a.RunDir, "run-dir", defaultRunDir, "directory on the host for sockets and state")
	c.Flags().StringVar(&a.Path, "path", agent.ChooseAuto, "NVMe/TCP host to use: kernel, user, or auto (the kernel's if it works and the volume has no keys)")
	c.Flags().StringVar(&a.Sysfs, "sysfs", "/sys", "root of sysfs")
	c.Flags().StringVar(&a.Dev, "dev", "/dev", "root of the device nodes")
	c.Flags().DurationVar(&a.DrainTimeout, "drain-timeout", 0, "how long to wait after SIGTERM for volumes to be detached; 0 means no limit")
	c.Flags().BoolVar(&alone, "alone", false, "run the agent itself, without its supervisor")
	return c
}

// podIdentity reads what the chart passes to an attach pod. A retired pod has no generation.
func podIdentity() agent.Identity {
	generation, _ := strconv.ParseInt(os.Getenv(attachments.EnvGeneration), 10, 64)
	return agent.Identity{Pod: os.Getenv("POD_NAME"), Generation: generation}
}

// self starts this program again.
func self(args ...string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", args...)
	cmd.Args[0] = os.Args[0]
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd
}

func childCommand() *cobra.Command {
	var child attachd.Child
	c := &cobra.Command{
		Use: "attach-child", Short: "serves one attachment; started by the agent", Args: cobra.NoArgs, Hidden: true,
		RunE: func(c *cobra.Command, _ []string) error {
			gotune.SetTimerSlack(gotune.GoSlack)
			child.Helper, child.Log = []string{"/proc/self/exe", helperCommand().Use}, logger("attachment")
			return child.Run(c.Context())
		},
	}
	c.Flags().StringVar(&child.Dir, "dir", "", "the attachment's directory")
	return c
}

func helperCommand() *cobra.Command {
	return &cobra.Command{
		Use: "attach-helper", Short: "creates or removes a loop device; started by attach-child", Args: cobra.NoArgs, Hidden: true,
		RunE: func(c *cobra.Command, _ []string) error { return attach.RunHelper(c.InOrStdin(), c.OutOrStdout()) },
	}
}

func attachmentsCommand() *cobra.Command {
	var runDir string
	c := &cobra.Command{
		Use: "attachments", Short: "prints what the attach agent of this node has attached", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), listTimeout)
			defer cancel()
			list, err := agent.NewClient(filepath.Join(runDir, "agent.sock")).List(ctx)
			if err != nil {
				return err
			}
			e := json.NewEncoder(c.OutOrStdout())
			e.SetIndent("", "  ")
			return e.Encode(list)
		},
	}
	c.Flags().StringVar(&runDir, "run-dir", defaultRunDir, "the agent's")
	return c
}
