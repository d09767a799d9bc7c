//go:build linux

package csid

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"time"

	csispec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"

	"github.com/cask-storage/cask/csi/events"
	"github.com/cask-storage/cask/csi/node"
	"github.com/cask-storage/cask/csi/nodekeys"
	"github.com/cask-storage/cask/csi/ownership"
	"github.com/cask-storage/cask/csi/registration"
	"github.com/cask-storage/cask/csi/runnable"
	"github.com/cask-storage/cask/internal/app/csid/freezer"
	"github.com/cask-storage/cask/internal/app/csid/reporter"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

// Node is the process of the node service.
type Node struct {
	Driver
	Node         string // this node's name
	KubeletDir   string // the kubelet's root directory, at the same path as on the host
	Registration string // socket for the kubelet's plugin watcher
	AttachSocket string // of the attach agent
	MaxVolumes   int64
	Events       bool          // write one on a Volume when it is attached
	TrimInterval time.Duration // between two trims of a mounted file system; 0: none
	MemoryLimit  int64         // of the container, in bytes; 0: none
}

// ownMemory is the part of the container's limit that the plugin keeps for itself.
const ownMemory = 64 << 20

// withDefaults has each path that is empty below the kubelet's directory.
func (n Node) withDefaults() (Node, error) {
	if n.Node == "" {
		return n, errors.New("--node or $NODE_NAME is required: the name of this node")
	}
	plugin := filepath.Join(n.KubeletDir, "plugins", n.Name)
	n.Endpoint = cmp.Or(n.Endpoint, filepath.Join(plugin, "csi.sock"))
	n.Registration = cmp.Or(n.Registration, filepath.Join(n.KubeletDir, "plugins_registry", n.Name+"-reg.sock"))
	n.AttachSocket = cmp.Or(n.AttachSocket, filepath.Join(plugin, "attach", "agent.sock"))
	return n, nil
}

// Run serves until ctx ends. Without an API server volumes are mounted all the same.
func (n Node) Run(ctx context.Context) error {
	n, err := n.withDefaults()
	if err != nil {
		return err
	}
	attacher := agent.NewClient(n.AttachSocket)
	o := node.Options{Node: n.Node, MaxVolumes: n.MaxVolumes, KubeletDir: n.KubeletDir, Attacher: attacher, TakeMount: attacher.TakeMount, Log: n.Log,
		TrimEvery: n.TrimInterval, Untrimmed: filepath.Join(n.KubeletDir, "plugins", n.Name, "untrimmed"),
		Frozen: filepath.Join(n.KubeletDir, "plugins", n.Name, "frozen")}
	if n.MemoryLimit > 0 {
		o.CheckMemory = max(n.MemoryLimit-ownMemory, n.MemoryLimit/2)
	}
	parts := []runnable.Runnable{n.probes("csi-node")}
	api, err := connect(n.Kubeconfig)
	if err != nil {
		n.Log.Warn("no API server: unmounting a volume that was given to another node will hang, keys come only through StorageClasses, and no events are written", "err", err)
	} else {
		owners := ownership.Reader{Client: api, Node: n.Node}
		o.Owner, o.Detached = owners.Owner, owners.Detached
		o.OpenKeys = nodekeys.Store{Client: api, Namespace: n.Namespace}.Open
		parts = append(parts, n.recorder(api, &o)...)
	}
	server := node.New(o)
	if api != nil {
		parts = append(parts, &reporter.Reporter{Client: api, Agent: attacher, Measure: server.Measure, Namespace: n.Namespace, Node: n.Node, Log: n.Log})
		parts = append(parts, freezer.Freezer{Client: api, Node: n.Node, WhileFrozen: server.WhileFrozen, Log: n.Log})
	}
	service := node.Locked(server)
	parts = append(parts, server, n.server(func(s *grpc.Server) { csispec.RegisterNodeServer(s, service) }),
		&registration.Registrar{Socket: n.Registration, Driver: n.Name, Endpoint: n.Endpoint, Log: n.Log})
	return runnable.Run(ctx, parts...)
}

// recorder has attachments reported as events, if that is wanted and possible.
func (n Node) recorder(api *apiServer, o *node.Options) []runnable.Runnable {
	if !n.Events {
		return nil
	}
	r, err := events.New(api.config, events.Options{Component: "cask-csi", Node: n.Node})
	if err != nil {
		n.Log.Warn("no events are written", "err", err)
		return nil
	}
	o.Attached = r.Attached
	return []runnable.Runnable{r}
}
