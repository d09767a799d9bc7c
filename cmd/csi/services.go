//go:build linux

package main

import (
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/identity"
	"github.com/cask-storage/cask/internal/app/csid"
	"github.com/cask-storage/cask/internal/sys/version"
)

// driverFlags are those of both services, but for the endpoint and the probes, which
// have other defaults.
func driverFlags(f *pflag.FlagSet, d *csid.Driver) {
	d.Version = version.String()
	f.StringVar(&d.Name, "driver-name", identity.DriverName, "the driver's name")
	f.StringVar(&d.Kubeconfig, "kubeconfig", "", "kubeconfig file; needed only outside a cluster")
	f.StringVar(&d.Namespace, "namespace", v1alpha1.Namespace, "namespace of Cask's pods, and of the keys of volumes")
}

func controllerCommand() *cobra.Command {
	var s csid.Controller
	c := &cobra.Command{
		Use: "controller", Short: "the CSI controller service", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			s.Log = logger("controller")
			return s.Run(c.Context())
		},
	}
	f := c.Flags()
	driverFlags(f, &s.Driver)
	f.StringVar(&s.Endpoint, "endpoint", "/csi/csi.sock", "unix socket of the CSI services")
	f.StringVar(&s.Health, "health", ":9808", "HTTP address of /healthz; empty disables it")
	f.DurationVar(&s.PlacementTimeout, "placement-timeout", 10*time.Second, "how long CreateVolume waits for the operator to place the volume")
	f.DurationVar(&s.PublishTimeout, "publish-timeout", 10*time.Second, "how long ControllerPublishVolume waits for the target's address")
	f.DurationVar(&s.DeleteTimeout, "delete-timeout", 10*time.Second, "how long DeleteVolume waits for the operator")
	return c
}

func nodeCommand() *cobra.Command {
	var s csid.Node
	c := &cobra.Command{
		Use: "node", Short: "the CSI node service", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			s.Log = logger("node")
			return s.Run(c.Context())
		},
	}
	f := c.Flags()
	driverFlags(f, &s.Driver)
	f.StringVar(&s.Endpoint, "endpoint", "", "unix socket of the CSI services (default <kubelet-dir>/plugins/<driver-name>/csi.sock)")
	f.StringVar(&s.Registration, "registration", "", "socket for the kubelet's plugin watcher (default <kubelet-dir>/plugins_registry/<driver-name>-reg.sock)")
	f.StringVar(&s.Node, "node", os.Getenv("NODE_NAME"), "this node's name (default $NODE_NAME)")
	f.StringVar(&s.KubeletDir, "kubelet-dir", "/var/lib/kubelet", "the kubelet's root directory, at the same path as on the host")
	f.StringVar(&s.AttachSocket, "attach-socket", "", "the attach agent's socket (default <kubelet-dir>/plugins/<driver-name>/attach/agent.sock)")
	f.StringVar(&s.Health, "health", ":9809", "HTTP address of /healthz; empty disables it")
	f.Int64Var(&s.MaxVolumes, "max-volumes", 128, "maximum number of volumes attached to this node")
	f.DurationVar(&s.TrimInterval, "trim-interval", 24*time.Hour, "how often to trim each mounted volume, which releases its free space in the replicas; 0 disables trimming")
	f.Int64Var(&s.MemoryLimit, "memory-limit", 0, "memory limit of this container in bytes, within which file systems are checked; 0: none")
	f.BoolVar(&s.Events, "events", true, "record an event on a Volume when it is attached")
	return c
}
