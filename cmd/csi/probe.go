//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/cask-storage/cask/internal/app/csid/probe"
)

// maxTerminationMessage is how much of that file the kubelet puts into the pod's status.
const maxTerminationMessage = 4096

func probeCommand() *cobra.Command {
	o := probe.Options{Proc: "/proc"}
	var terminationLog string
	c := &cobra.Command{
		Use: "probe", Short: "prints the facts about this node as JSON; started by kubectl cask preflight", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			facts, err := probe.Run(o)
			if err != nil {
				return err
			}
			text, err := json.Marshal(facts)
			if err != nil {
				return err
			}
			if terminationLog == "" {
				_, err := fmt.Fprintf(c.OutOrStdout(), "%s\n", text)
				return err
			}
			if len(text) > maxTerminationMessage {
				return fmt.Errorf("the facts about %d directories do not fit into the pod's status; see `kubectl cask pools` for this node", len(o.Directories))
			}
			return os.WriteFile(terminationLog, text, 0o600)
		},
	}
	f := c.Flags()
	f.StringVar(&o.PodUID, "pod-uid", "", "UID of this pod, by whose volume the kubelet is found")
	f.StringVar(&o.KubeletDir, "kubelet-dir", "/var/lib/kubelet", "where the kubelet's root directory is expected")
	f.StringArrayVar(&o.Directories, "pool-dir", nil, "directory of a pool; repeat the flag for more")
	f.StringVar(&terminationLog, "termination-log", "", "write to this file for the pod's status, and not to standard output")
	return c
}
