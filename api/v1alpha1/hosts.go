package v1alpha1

import "slices"

// MaxWriters is the number of nodes that a target has connections for, and MaxClients the number
// that can mount a share. The schema has the same.
const (
	MaxWriters = MaxReaders
	MaxClients = 256
)

// VolumeHost is one of several nodes that may write to a volume. The CSI controller adds and removes
// it, and the operator sets fence.
type VolumeHost struct {
	VolumeAttachment `json:",inline"`
	// Why the node is not admitted now. Withdrawn means that the node is lost, and is admitted again
	// if it returns in time. Revoked means that its pods were started elsewhere, so this ID is never
	// admitted again.
	// +optional
	// +kubebuilder:validation:Enum=Withdrawn;Revoked
	Fence string `json:"fence,omitempty"`
}

// The values of VolumeHost.Fence.
const (
	FenceWithdrawn = "Withdrawn"
	FenceRevoked   = "Revoked"
)

// Hosts are the writers of a raw block volume, or the clients of a share.
// +listType=map
// +listMapKey=node
// +kubebuilder:validation:MaxItems=256
type Hosts []VolumeHost

// On returns the entry of a node, or nil.
func (all Hosts) On(node string) *VolumeHost {
	if i := slices.IndexFunc(all, func(h VolumeHost) bool { return h.Node == node }); i >= 0 {
		return &all[i]
	}
	return nil
}

// Admits reports whether a host with this node and ID may connect.
func (all Hosts) Admits(a VolumeAttachment) bool {
	h := all.On(a.Node)
	return h != nil && h.ID == a.ID && h.Fence == ""
}

// Admitted returns the sorted IDs that may connect.
func (all Hosts) Admitted() (ids []string) {
	for _, h := range all {
		if h.Fence == "" {
			ids = append(ids, h.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// AdmitsAll reports whether each of these IDs may connect. For the IDs that a target or a share
// reports, it means that every other host has been disconnected.
func (all Hosts) AdmitsAll(ids []string) bool {
	admitted := all.Admitted()
	return !slices.ContainsFunc(ids, func(id string) bool { return !slices.Contains(admitted, id) })
}

// Attachments returns all entries, also those that are fenced.
func (all Hosts) Attachments() (list []VolumeAttachment) {
	for _, h := range all {
		list = append(list, h.VolumeAttachment)
	}
	return list
}

// Hosts returns the list that a node joins to use a ReadWriteMany volume: the clients of a share, or
// else the writers.
func (v *Volume) Hosts() *Hosts {
	if v.Spec.Share {
		return &v.Spec.Clients
	}
	return &v.Spec.Writers
}

// Users lists the attachments of the nodes whose pods use the volume: the clients of a share, or
// else its Attachments.
func (v *Volume) Users() []VolumeAttachment {
	if len(v.Spec.Clients) > 0 {
		return v.Spec.Clients.Attachments()
	}
	return v.Attachments()
}
