package nodefailure

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// holding is one way in which a node has a Volume. A node can have a share in two ways: its disk
// for the share's pod, and a mount for other pods.
type holding struct {
	volume *v1alpha1.Volume
	handle string // of its PersistentVolume
	listed bool   // by an entry of spec.writers or spec.clients, not by spec.attachment
}

func (h holding) isShareDisk() bool { return h.handle != h.volume.Name }

// handleOf is empty for a PersistentVolume of another driver.
func handleOf(p *corev1.PersistentVolume) string {
	if p.Spec.CSI == nil || p.Spec.CSI.Driver != v1alpha1.DriverName {
		return ""
	}
	return p.Spec.CSI.VolumeHandle
}

// listHoldings returns what the node has, according to the spec of a Volume or to a
// VolumeAttachment.
func (s *State) listHoldings(recorded records) []holding {
	var all []holding
	for i := range s.Volumes {
		v := &s.Volumes[i]
		hasWriters := len(v.Spec.Writers)+len(v.Status.Target.Writers) > 0 && !s.isAttachedInSpec(v)
		own := holding{volume: v, handle: v.Name, listed: v.Spec.Share || hasWriters}
		if s.isAdmitted(own) || s.entryOf(v) != nil || recorded[own.handle] != nil {
			all = append(all, own)
		}
		disk := holding{volume: v, handle: v1alpha1.DiskHandle(v.Name)}
		hasDisk := v.Spec.Share && s.isAdmitted(disk)
		if hasDisk || recorded[disk.handle] != nil {
			all = append(all, disk)
		}
	}
	return all
}

// entryOf returns the node's entry among the writers or clients, or nil.
func (s *State) entryOf(v *v1alpha1.Volume) *v1alpha1.VolumeHost { return v.Hosts().On(s.Node.Name) }

// isAdmitted reports whether the spec lets the node connect.
func (s *State) isAdmitted(h holding) bool {
	if !h.listed {
		return s.isAttachedInSpec(h.volume)
	}
	entry := s.entryOf(h.volume)
	return entry != nil && entry.Fence == ""
}

// whyNotFenced says what must still happen before the node cannot write. It returns "" if the
// holding is fenced. The spec must not admit the node.
func (h holding) whyNotFenced(node string) string {
	v := h.volume
	if h.listed && v.Spec.Share {
		return whyClientNotFenced(v, node)
	}
	if why := whyNotFenced(v, node); why != "" || !h.listed {
		return why
	}
	if t := v.Status.Target; !v.Spec.Writers.AdmitsAll(t.Writers) {
		return "the target on " + t.Node + " has not disconnected the node yet"
	}
	return ""
}

func whyClientNotFenced(v *v1alpha1.Volume, node string) string {
	_, mayReturn := v.Annotations[v1alpha1.AnnotationFenced]
	switch share := v.Status.Share; {
	case v.Spec.Attachment == nil && !mayReturn && v.Status.Target.Attachment == "":
		return "" // no share has the disk
	case share == nil || share.Node == "":
		return "no share has reported where it runs"
	case share.Node == node:
		return "no share on another node has taken over"
	case !v.Spec.Clients.AdmitsAll(share.Clients):
		return "the share on " + share.Node + " has not disconnected the node yet"
	}
	return ""
}

// HostChange changes a node's entry in spec.writers or spec.clients.
type HostChange struct {
	Volume *v1alpha1.Volume
	Node   string
	Fence  string // the new value; empty admits the node again
	Remove bool   // remove the entry instead
}

func (c HostChange) apply(v *v1alpha1.Volume) error {
	hosts := v.Hosts()
	entry := hosts.On(c.Node)
	switch {
	case entry == nil:
		return fmt.Errorf("volume %s has no entry for node %s", v.Name, c.Node)
	case c.Remove:
		*hosts = slices.DeleteFunc(*hosts, func(h v1alpha1.VolumeHost) bool { return h.Node == c.Node })
	default:
		entry.Fence = c.Fence
	}
	return nil
}

// revokeHost makes the withdrawal of a fenced entry final. It removes an entry that no one else
// would remove.
func (p *pass) revokeHost(h holding, inUse bool) {
	switch entry := p.entryOf(h.volume); {
	case !h.listed || entry == nil:
	case p.Removed && !inUse && p.records[h.handle] == nil:
		p.plan.Hosts = append(p.plan.Hosts, HostChange{Volume: h.volume, Node: entry.Node, Remove: true})
	case entry.Fence != v1alpha1.FenceRevoked:
		p.plan.Hosts = append(p.plan.Hosts, HostChange{Volume: h.volume, Node: entry.Node, Fence: v1alpha1.FenceRevoked})
	}
}

// planRecoveredHosts decides about the fenced entries of a node that is ready again.
func (s *State) planRecoveredHosts(plan *Plan, recorded records) {
	node, uses := s.Node.Name, s.listConsumers()
	for i := range s.Volumes {
		v := &s.Volumes[i]
		entry, record := s.entryOf(v), recorded[v.Name]
		attached := record != nil && record.DeletionTimestamp == nil
		switch {
		case entry == nil || entry.Fence == "":
		case entry.Fence == v1alpha1.FenceWithdrawn && attached && hasOnlyLivePods(uses, v.Name):
			plan.Hosts = append(plan.Hosts, HostChange{Volume: v, Node: node})
			plan.Events = append(plan.Events, newRestoredEvent(v, node))
		case entry.Fence == v1alpha1.FenceWithdrawn:
			plan.Hosts = append(plan.Hosts, HostChange{Volume: v, Node: node, Fence: v1alpha1.FenceRevoked})
			plan.Events = append(plan.Events, Event{Volume: v, Warning: true, Reason: "AttachmentRevoked", Message: fmt.Sprintf(
				"node %s is ready again, but its pods may have been replaced: its old attachment of volume %s has ended; delete the pods that still use it there",
				node, v.Name)})
		case record == nil:
			plan.Hosts = append(plan.Hosts, HostChange{Volume: v, Node: node, Remove: true})
		case attached:
			plan.Reattach = append(plan.Reattach, Reattachment{Volume: v, Record: record})
		}
	}
}

// hasOnlyLivePods reports whether pods use a handle, and none of them is terminating. A terminating
// pod may have a replacement already.
func hasOnlyLivePods(uses []consumer, handle string) bool {
	found := false
	for _, u := range uses {
		if !slices.Contains(u.volumes, handle) {
			continue
		}
		if u.pod.DeletionTimestamp != nil {
			return false
		}
		found = true
	}
	return found
}

// keepOnlyShares limits the pass to the pods of shares, which do not wait for the grace period. As
// with targets, their Deployments must not be able to use this node again.
func (p *pass) keepOnlyShares() {
	p.held = slices.DeleteFunc(p.held, func(h holding) bool { return !h.isShareDisk() })
	if avoided := p.Removed || hasNotReadyTaint(p.Node); p.kubeletResponds() || !avoided {
		p.held = nil
	}
	p.uses = slices.DeleteFunc(p.uses, func(u consumer) bool {
		return !slices.ContainsFunc(p.held, func(h holding) bool { return slices.Contains(u.volumes, h.handle) })
	})
	for i, u := range p.uses {
		isShare := u.pod.Namespace == p.Namespace && u.pod.Labels[v1alpha1.LabelRole] == v1alpha1.RoleShare
		if !isShare || len(u.volumes) > 1 {
			p.uses[i].whyPinned = fmt.Sprintf("pod %s/%s is not a share's pod, and waits for the grace period", u.pod.Namespace, u.pod.Name)
		}
	}
}
