// Package controllers is the operator: its reconcilers, one package for each
// kind, put together. What they share is in internal: resources builds objects,
// conditions sums findings up, both pure.
package controllers

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/accounts"
	"github.com/cask-storage/cask/controllers/internal/attachpods"
	"github.com/cask-storage/cask/controllers/internal/autogrow"
	"github.com/cask-storage/cask/controllers/internal/backup"
	"github.com/cask-storage/cask/controllers/internal/balance"
	"github.com/cask-storage/cask/controllers/internal/binding"
	"github.com/cask-storage/cask/controllers/internal/compact"
	"github.com/cask-storage/cask/controllers/internal/drill"
	"github.com/cask-storage/cask/controllers/internal/metrics"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/controllers/internal/protection"
	"github.com/cask-storage/cask/controllers/internal/replication"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/controllers/internal/scheme"
	"github.com/cask-storage/cask/controllers/internal/share"
	"github.com/cask-storage/cask/controllers/internal/verify"
	"github.com/cask-storage/cask/controllers/nodefailure"
	"github.com/cask-storage/cask/controllers/snapshot"
	"github.com/cask-storage/cask/controllers/storagepool"
	"github.com/cask-storage/cask/controllers/volume"
	"github.com/cask-storage/cask/internal/rules/attachments"
)

// Settings are the choices that hold for every pod the operator makes.
type Settings = resources.Settings

// Images has optional settings for the images of volumes and pools.
type Images = resources.Images

// Limits bound one kind of pod.
type Limits = resources.Limits

// DefaultSettings are what the operator's flags default to.
func DefaultSettings() Settings { return resources.DefaultSettings() }

// Options of the operator.
type Options struct {
	Settings Settings
	// NodeFailureGrace is how long a node with volumes may be NotReady
	// before its volumes are fenced from it and its pods move; 0 never does it.
	NodeFailureGrace time.Duration
	// FirstPool is the directory of the StoragePool that is created when there is none;
	// empty creates none.
	FirstPool string
}

// Scheme knows every kind the operator reads or writes.
func Scheme() *runtime.Scheme { return scheme.New() }

// Cache says what the manager watches: the operator's own namespace, and the policies and claims of all.
// Of the events it keeps only the nodes' reports.
func Cache(namespace string) cache.Options {
	compactor := new(compact.Compactor)
	return cache.Options{DefaultNamespaces: map[string]cache.Config{namespace: {}},
		DefaultTransform: compactor.Transform, NewInformer: compactor.NewInformer,
		ByObject: map[client.Object]cache.ByObject{
			&v1alpha1.ProtectionPolicy{}: {Namespaces: map[string]cache.Config{cache.AllNamespaces: {}}},
			&v1alpha1.Replication{}:      {Namespaces: map[string]cache.Config{cache.AllNamespaces: {}}},
			&corev1.Event{}:              {Field: fields.OneTermEqualSelector("reason", attachments.Reason)},

			&corev1.PersistentVolumeClaim{}: autogrow.ClaimCache(),
		}}
}

// Setup registers every reconciler with the manager.
func Setup(mgr ctrl.Manager, o Options) error {
	//nolint:staticcheck // the exported reconcilers take this kind of recorder
	c, api, events := mgr.GetClient(), mgr.GetAPIReader(), mgr.GetEventRecorderFor("cask-operator")
	reconcilers := []interface{ SetupWithManager(ctrl.Manager) error }{
		&storagepool.Reconciler{Client: c, API: api, Events: events, Settings: o.Settings},
		&volume.Reconciler{Client: c, API: api, Events: events, Settings: o.Settings},
		&nodefailure.Reconciler{Client: c, API: api, Events: events, Grace: max(0, o.NodeFailureGrace), Namespace: o.Settings.Namespace},
		&snapshot.Reconciler{Client: c, API: api},
		&protection.Reconciler{Client: c, API: api, Events: events},
		backup.Setup{Client: c, API: api, Events: events, Settings: o.Settings},
		&replication.Reconciler{Client: c, API: api, Events: events, Settings: o.Settings},
		verify.Setup{Movers: movers.Client{Client: c, API: api, Settings: o.Settings}, Events: events},
		&drill.Reconciler{Client: c, API: api, Events: events, Movers: movers.Client{Client: c, API: api, Settings: o.Settings}},
		&share.Reconciler{Client: c, API: api, Events: events, Settings: o.Settings},
		&balance.Reconciler{Client: c, API: api},
		&accounts.Reconciler{Client: c},
		&binding.Reconciler{Client: c},
		&attachpods.Reconciler{Client: c, API: api, Namespace: o.Settings.Namespace},
		&autogrow.Reconciler{Client: c, Events: events, Namespace: o.Settings.Namespace},
		storagepool.First{Directory: o.FirstPool},
	}
	for _, r := range reconcilers {
		if err := r.SetupWithManager(mgr); err != nil {
			return fmt.Errorf("set up %T: %w", r, err)
		}
	}
	return metrics.Setup(mgr)
}
