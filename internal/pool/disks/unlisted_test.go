package disks_test

import (
	"context"
	"errors"
	"testing"

	"github.com/cask-storage/cask/internal/pool/disks"
)

// TestUnlistedExtents: after the loss of the cluster, extents can be read on a node with a new name,
// but neither created nor deleted.
func TestUnlistedExtents(t *testing.T) {
	n := newNode(t, "", "")
	a, b := n.fill()
	must(t, errors.Join(a.Close(), b.Close()))
	format := n.Format.(disks.XFS)
	format.Files.Node, format.FormerNodes = "renamed", func() string { return "node" }
	n.Format, n.Where = format, func(context.Context, string) (string, error) { return "", disks.ErrUnlisted }
	n.restart()
	n.becomes("Ready", "Ready")
	n.intact("a")
	_, created := n.Create(t.Context(), "c", 1<<20)
	if deleted := n.Delete(t.Context(), "b"); created == nil || deleted == nil {
		t.Errorf("create: %v, delete: %v", created, deleted)
	}
	n.intact("b")
}
