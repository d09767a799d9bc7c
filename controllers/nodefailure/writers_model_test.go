package nodefailure

import (
	"fmt"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// manyWriters is the model's raw block volume with ReadWriteMany.
const manyWriters = "many"

// TestWritersStorm: whatever fails, a writer never writes after its pod was replaced, and in the
// end all write again.
func TestWritersStorm(t *testing.T) {
	replaced := 0
	seeds(t, func(t *testing.T, c *cluster) {
		c = newCluster(c.Uint64(), len(c.machines), 0)
		c.replaced = map[string]bool{}
		c.addVolume(manyWriters)
		for i := range 3 {
			c.apps = append(c.apps, pod(fmt.Sprint("writer", i), manyWriters))
		}
		c.run(30)
		c.storm()
		if why := c.unwell(); why != "" || len(c.broken) > 0 {
			t.Errorf("%s %q", why, c.broken)
		}
		replaced += len(c.replaced)
	})
	if replaced == 0 && *modelSeed == 0 {
		t.Error("no writer was ever replaced")
	}
}

func (s *server) admitsID(id string) bool { return s.admits == id || slices.Contains(s.writers, id) }

// admittedID is the ID with which a node would mount a volume; empty if it must wait.
func (c *cluster) admittedID(volume, node string) string {
	spec := c.volume(volume).Spec
	if entry := spec.Writers.On(node); entry != nil && entry.Fence == "" {
		return entry.ID
	}
	if spec.Attachment != nil {
		return spec.Attachment.ID
	}
	return ""
}

// publishWriter is the CSI controller for one writer. It reports whether the node is detached.
func (c *cluster) publishWriter(v *v1alpha1.Volume, a *storagev1.VolumeAttachment) bool {
	node, detach := a.Spec.NodeName, a.DeletionTimestamp != nil
	if a.Status.Attached && !detach {
		return false
	}
	if detach || c.admittedID(v.Name, node) == "" {
		v.Spec.Writers = slices.DeleteFunc(slices.Clone(v.Spec.Writers), func(h v1alpha1.VolumeHost) bool { return h.Node == node })
		if !detach {
			v.Spec.Writers = append(v.Spec.Writers, host(node, string(c.id()), ""))
		}
		return detach
	}
	listed := v.Status.Target.Writers
	a.Status.Attached = slices.Contains(listed, c.admittedID(v.Name, node)) && v.Spec.Writers.AdmitsAll(listed)
	return false
}

// endFailedWriters deletes the pods that get I/O errors, as their owner would, and unmounts.
func (c *cluster) endFailedWriters(m *machine) {
	id := m.mounted[manyWriters]
	if id == "" {
		return
	}
	if entry := c.volume(manyWriters).Spec.Writers.On(m.name); entry != nil && entry.ID == id && entry.Fence != v1alpha1.FenceRevoked {
		return
	}
	c.pods = slices.DeleteFunc(c.pods, func(p *corev1.Pod) bool { return m.runs[p.UID] != nil && slices.Contains(volumesOf(p), manyWriters) })
	delete(m.mounted, manyWriters)
}

// checkRevoked is called for each volume of a pod that the operator deletes.
func (c *cluster) checkRevoked(m *machine, volume string, plan Plan) {
	entry := c.volume(volume).Spec.Writers.On(m.name)
	if entry == nil {
		return
	}
	c.replaced[entry.ID] = true
	final := func(h HostChange) bool {
		return h.Volume.Name == volume && (h.Remove || h.Fence == v1alpha1.FenceRevoked)
	}
	if entry.Fence != v1alpha1.FenceRevoked && !slices.ContainsFunc(plan.Hosts, final) {
		c.fail("a pod on %s is replaced, and its entry in %s may be given back", m.name, volume)
	}
}
