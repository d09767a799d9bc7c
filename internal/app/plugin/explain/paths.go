package explain

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/publishcontext"
	"github.com/cask-storage/cask/internal/rules/attachments"
)

// gatherPaths reads how the nodes have attached the volume. A user who may not read that
// still gets the rest.
func (g *gatherer) gatherPaths(ctx context.Context) (err error) {
	v := g.facts.Volume
	if v == nil {
		return nil
	}
	if g.facts.Paths, err = g.readPaths(ctx, plainAttachments(v)); err != nil {
		return err
	}
	g.facts.HostPaths, err = g.readPaths(ctx, hostsOf(v).hosts.Attachments())
	return err
}

// plainAttachments leaves out the writers, which have a table of their own.
func plainAttachments(v *v1alpha1.Volume) []v1alpha1.VolumeAttachment {
	if len(v.Spec.Writers) > 0 {
		return nil
	}
	return v.Attachments()
}

func (g *gatherer) readPaths(ctx context.Context, all []v1alpha1.VolumeAttachment) (map[string]attachments.Attachment, error) {
	paths := map[string]attachments.Attachment{}
	for _, a := range all {
		var event corev1.Event
		_, err := g.get(ctx, client.ObjectKey{Namespace: g.facts.System, Name: attachments.EventName(a.Node)}, &event)
		if err != nil && !apierrors.IsForbidden(err) {
			return nil, err
		}
		report, _ := attachments.Decode(&event)
		if path, found := report.Find(g.facts.Volume.Name, publishcontext.HostNQN(a.Node, a.ID)); found {
			paths[a.Node] = path
		}
	}
	return paths, nil
}

func (g *gatherer) gatherRetiredPods(ctx context.Context) error {
	if g.facts.Volume == nil {
		return nil
	}
	var pods corev1.PodList
	if err := g.List(ctx, &pods, client.InNamespace(g.facts.System), client.HasLabels{attachments.LabelRetired}); err != nil {
		return fmt.Errorf("list the retired attach pods: %w", err)
	}
	g.facts.RetiredPods = slices.DeleteFunc(pods.Items, func(p corev1.Pod) bool {
		return !slices.Contains(attachments.VolumesKeeping(&p), g.facts.Volume.Name)
	})
	return nil
}

// paths prints the path of each attachment and the reason for it, and where the volume keeps an
// outdated attach pod.
func (p *printer) paths(f *Facts) {
	for _, a := range plainAttachments(f.Volume) {
		if path, known := f.Paths[a.Node]; known {
			p.line("  path on node %s: %s (%s)", a.Node, path.Path, oneLine(path.Why))
		} else {
			p.line("  path on node %s: not reported", a.Node)
		}
	}
	for _, pod := range f.RetiredPods {
		p.line("  on node %s its I/O still goes through the outdated attach pod %s (%s); that ends when the pods that use the volume there are replaced",
			pod.Spec.NodeName, pod.Name, pod.Spec.Containers[0].Image)
	}
}
