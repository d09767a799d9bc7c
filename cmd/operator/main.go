// Command cask-operator turns StoragePools and Volumes into pods, Services and
// placement, and moves pods away from failed nodes. It is never on the I/O path:
// while it is away, volumes go on.
package main

// +kubebuilder:rbac:groups=coordination.k8s.io,namespace=cask-system,resources=leases,verbs=get;create;update

import (
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/cask-storage/cask/controllers"
	"github.com/cask-storage/cask/internal/sys/kubelogs"
	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/internal/sys/profiles"
	"github.com/cask-storage/cask/internal/sys/version"
)

type options struct {
	settings         controllers.Settings
	metrics, health  string
	leaderElection   bool
	nodeFailureGrace time.Duration
	firstPool        string
	log              logs.Options
}

func main() {
	o, err := parse(os.Args[1:], os.Stderr)
	if err != nil {
		os.Exit(2)
	}
	log := o.log.Start(os.Stderr)
	kubelogs.Use(log)
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(50) // the heap is mostly the cache, and by default needs twice its size
	}
	if err := run(o); err != nil {
		log.Error("the operator has stopped", "err", err)
		os.Exit(1)
	}
}

// parse reads the flags; what is wrong with them has been printed.
func parse(args []string, out io.Writer) (options, error) {
	o := options{settings: controllers.DefaultSettings()}
	f := flag.NewFlagSet("cask-operator", flag.ContinueOnError)
	f.SetOutput(out)
	f.StringVar(&o.settings.Namespace, "namespace", o.settings.Namespace, "namespace of the operator and of the pods that it creates")
	f.StringVar(&o.settings.ImagePrefix, "image-prefix", o.settings.ImagePrefix, "images are <prefix>target:<tag> and so on")
	f.StringVar(&o.settings.ImageTag, "image-tag", o.settings.ImageTag, "tag of the images")
	f.StringVar(&o.metrics, "metrics", ":8080", "address of /metrics; 0 disables it")
	f.StringVar(&o.health, "health", ":8081", "address of /healthz and /readyz")
	f.BoolVar(&o.leaderElection, "leader-elect", true, "use leader election: act only while holding the Lease cask-operator")
	f.DurationVar(&o.nodeFailureGrace, "node-failure-grace", 8*time.Second,
		"how long a node with volumes may be NotReady before its volumes are fenced from it and its pods move; 0 disables fencing")
	f.IntVar(&o.settings.StartsPerNode, "volume-starts-per-node", 6, "how many new volumes may start a replica on one node at the same time; 0 means no limit")
	f.IntVar(&o.settings.UpdatesAtOnce, "volume-updates-at-once", o.settings.UpdatesAtOnce,
		"how many volumes may have their pods restarted at the same time for a new version or setting; 0 pauses these restarts")
	images(f, &o.settings.Images)
	f.Func("storage-pool-directory", "if there is no StoragePool at startup, create the StoragePool default with this directory (default: create none)", o.setFirstPool)
	f.Func("pool-selinux-type", "SELinux `type` of IO containers and replicas, such as spc_t; a change restarts them (default: that of the container runtime)", o.setPoolSELinuxType)
	o.log.Flags(f)
	f.Func("volume-log-level", "log `level` of targets, replicas and IO containers: debug, info (the default), warn or error; a change restarts them", o.setVolumeLogLevel)
	version.Flag(f)
	verbose := f.Bool("verbose", false, "deprecated: use --log-level=debug")
	scheduling(f, &o.settings)
	limits(f, "replica", &o.settings.ReplicaLimits)
	limits(f, "target", &o.settings.TargetLimits)
	limits(f, "ioc", &o.settings.IOCLimits)
	limits(f, "mover", &o.settings.MoverLimits)
	limits(f, "share", &o.settings.ShareLimits)
	f.Func("backups-at-once", "how many movers may upload or maintain backups at the same time (default 4)", o.setBackupsAtOnce)
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if *verbose {
		o.log.Level = slog.LevelDebug
	}
	if f.NArg() > 0 {
		err := fmt.Errorf("unexpected argument %q: cask-operator takes flags only", f.Arg(0))
		fmt.Fprintln(out, err)
		return o, err
	}
	return o, checkLimits(o.settings, out)
}

func (o *options) setFirstPool(dir string) error {
	if dir != "" && (!path.IsAbs(dir) || path.Clean(dir) != dir || dir == "/") {
		return fmt.Errorf("want the absolute path of a directory, such as /var/lib/cask/pool")
	}
	o.firstPool = dir
	return nil
}

func (o *options) setBackupsAtOnce(text string) error {
	n, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil || n < 1 {
		return fmt.Errorf("want a number of at least 1")
	}
	o.settings.BackupsAtOnce = n
	return nil
}

func limits(f *flag.FlagSet, name string, l *controllers.Limits) {
	quantity := func(flagName string, q *resource.Quantity, usage string) {
		f.Func(name+"-"+flagName, fmt.Sprintf("%s of %s pods (default %s)", usage, name, q), func(s string) error {
			parsed, err := resource.ParseQuantity(s)
			if err == nil {
				*q = parsed
			}
			return err
		})
	}
	quantity("cpu", &l.CPU, "CPU request")
	quantity("memory", &l.Memory, "memory request")
	quantity("memory-limit", &l.MemoryLimit, "memory limit")
}

// How long the lease cask-operator lasts, and the tries to renew and to get it: another
// operator has it before Kubernetes notices that the node of the first one is lost.
const (
	leaseDuration = 10 * time.Second
	renewDeadline = 7 * time.Second
	retryPeriod   = 1500 * time.Millisecond
)

func run(o options) error {
	cfg, err := ctrl.GetConfig()
	if err != nil {
		return fmt.Errorf("find the cluster: %w", err)
	}
	mgr, err := ctrl.NewManager(cfg, manager.Options{
		Scheme:                        controllers.Scheme(),
		Cache:                         controllers.Cache(o.settings.Namespace),
		Metrics:                       server.Options{BindAddress: o.metrics, ExtraHandlers: map[string]http.Handler{profiles.Path: profiles.Handler()}},
		HealthProbeBindAddress:        o.health,
		LeaderElection:                o.leaderElection,
		LeaderElectionID:              "cask-operator",
		LeaderElectionNamespace:       o.settings.Namespace,
		LeaderElectionReleaseOnCancel: true, // main ends when the manager does
		LeaseDuration:                 ptr.To(leaseDuration),
		RenewDeadline:                 ptr.To(renewDeadline),
		RetryPeriod:                   ptr.To(retryPeriod),
	})
	if err != nil {
		return fmt.Errorf("set up: %w", err)
	}
	for _, add := range []func(string, healthz.Checker) error{mgr.AddHealthzCheck, mgr.AddReadyzCheck} {
		if err := add("ping", healthz.Ping); err != nil {
			return err
		}
	}
	if err := controllers.Setup(mgr, controllers.Options{Settings: o.settings, NodeFailureGrace: o.nodeFailureGrace, FirstPool: o.firstPool}); err != nil {
		return err
	}
	return mgr.Start(ctrl.SetupSignalHandler())
}
