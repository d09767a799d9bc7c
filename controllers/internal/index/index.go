// Package index adds field indexes to the operator's cache as late as possible. An index starts
// its informer, and an operator that does not lead should have no cache.
package index

import (
	"context"
	"fmt"
	"sync"

	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"
)

// Source calls add once, before the first pass of each controller that watches the source.
func Source(to client.FieldIndexer, add func(context.Context, client.FieldIndexer) error) source.Source {
	var once sync.Once
	var err error
	return source.Func(func(ctx context.Context, _ workqueue.TypedRateLimitingInterface[reconcile.Request]) error {
		once.Do(func() { err = add(ctx, to) })
		return err
	})
}

// FieldSource is Source for one index.
func FieldSource(to client.FieldIndexer, kind client.Object, field string, values client.IndexerFunc) source.Source {
	return Source(to, func(ctx context.Context, to client.FieldIndexer) error {
		return to.IndexField(ctx, kind, field, values)
	})
}

// WhenLeading calls register when the operator leads. what names its controllers in an error.
func WhenLeading(mgr manager.Manager, what string, register func(context.Context, manager.Manager) error) error {
	return mgr.Add(manager.RunnableFunc(func(ctx context.Context) error {
		if err := register(ctx, mgr); err != nil && ctx.Err() == nil {
			return fmt.Errorf("set up %s: %w", what, err)
		}
		return nil
	}))
}
