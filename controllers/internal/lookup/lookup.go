// Package lookup reads objects that may be missing.
package lookup

import (
	"context"

	"sigs.k8s.io/controller-runtime/pkg/client"
)

// Find returns nil if the object does not exist.
func Find[T any, P interface {
	*T
	client.Object
}](ctx context.Context, from client.Reader, key client.ObjectKey) (P, error) {
	o := P(new(T))
	if err := from.Get(ctx, key, o); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	return o, nil
}
