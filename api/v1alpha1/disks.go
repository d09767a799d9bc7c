package v1alpha1

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The engines of a StoragePool.
const (
	EngineFile      = "File"
	EngineVhostUser = "VhostUser"
	EngineSPDK      = "SPDK"
	EngineZFS       = "ZFS"
)

// AnnotationReplaceDisk on a StoragePool lists the IDs of disks that are permanently lost,
// separated by commas.
const AnnotationReplaceDisk = "cask.storage/replace-disk"

// PoolDevices selects the devices that a pool uses on its nodes.
type PoolDevices struct {
	// Devices to use if they are blank, in /dev/disk/by-id, by-path or by-partlabel. Names may
	// have the wildcards * and ?. Cask never wipes a device.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=256
	// +kubebuilder:validation:items:MaxLength=280
	// +kubebuilder:validation:XValidation:rule="self.all(p, p.matches('^/dev/disk/by-(id|path|partlabel)/[^/[:space:][]+$'))",message="a path must look like /dev/disk/by-id/NAME, or be in by-path or by-partlabel, with only * and ? as wildcards: names like /dev/sdb change between boots"
	Paths []string `json:"paths,omitempty"`
	// Blank devices to propose in the status. They are used only when paths lists them.
	// +optional
	Match *DeviceMatch `json:"match,omitempty"`
}

// DeviceMatch selects the devices that have all of these properties.
type DeviceMatch struct {
	// Minimum size.
	// +optional
	MinSize *resource.Quantity `json:"minSize,omitempty"`
	// True for hard disks, false for SSDs.
	// +optional
	Rotational *bool `json:"rotational,omitempty"`
	// The model name must contain one of these strings (case-insensitive).
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=32
	Models []string `json:"models,omitempty"`
}

// PoolSPDK configures the spdk_tgt container in the pod of each IO container.
// +kubebuilder:validation:XValidation:rule="self.protocol != 'scsi' || self.mode == 'Poll'",message="SPDK serves protocol scsi only in mode Poll"
type PoolSPDK struct {
	// Image that has spdk_tgt, version 26.01 or later, in its PATH.
	// +kubebuilder:validation:MinLength=1
	Image string `json:"image"`
	// Numbers of the CPUs that SPDK runs on, such as "2" or "2,4-5".
	// +kubebuilder:validation:Pattern=`^[0-9]+(-[0-9]+)?(,[0-9]+(-[0-9]+)?)*$`
	// +kubebuilder:default="0"
	CPUs string `json:"cpus,omitempty"`
	// Memory that SPDK allocates when it starts.
	// +kubebuilder:default="1Gi"
	// +kubebuilder:validation:XValidation:rule="quantity(string(self)).compareTo(quantity('1Gi')) >= 0",message="memory must be at least 1Gi"
	Memory *resource.Quantity `json:"memory,omitempty"`
	// Whether that memory is in hugepages of 2 MiB, which the nodes must have.
	// +optional
	Hugepages bool `json:"hugepages,omitempty"`
	// Interrupt lets SPDK sleep when there is no work. Poll keeps the CPUs busy at all times.
	// +kubebuilder:validation:Enum=Interrupt;Poll
	// +kubebuilder:default=Interrupt
	Mode string `json:"mode,omitempty"`
	// Type of the vhost-user device.
	// +kubebuilder:validation:Enum=blk;scsi
	// +kubebuilder:default=blk
	Protocol string `json:"protocol,omitempty"`
}

// The states of a PoolDisk.
const (
	DiskProposed = "Proposed" // blank, and not listed
	DiskForeign  = "Foreign"  // listed, and refused
	DiskStarting = "Starting" // being formatted or opened
	DiskReady    = "Ready"
	DiskDraining = "Draining" // works, and is being evacuated
	DiskFailed   = "Failed"
	DiskMissing  = "Missing"
)

// PoolDisk is a device of a node.
type PoolDisk struct {
	// Identifier that is written on the disk. Only disks of this pool have one.
	ID string `json:"id,omitempty"`
	// Stable path at which the device was seen last.
	Device string `json:"device,omitempty"`
	// Serial number of the device.
	Serial string `json:"serial,omitempty"`
	// Model of the device.
	Model string `json:"model,omitempty"`
	// Proposed, Foreign, Starting, Ready, Draining, Failed or Missing.
	State string `json:"state"`
	// Short reason for the state. A Ready disk with a reason gets no new replicas.
	Reason string `json:"reason,omitempty"`
	// Explanation of the reason, with what to do.
	Message string `json:"message,omitempty"`
	// When the disk became Failed or Missing.
	Since *metav1.Time `json:"since,omitempty"`
	// Size of the disk.
	Capacity resource.Quantity `json:"capacity,omitempty"`
	// Space that is not written yet.
	Free resource.Quantity `json:"free,omitempty"`
	// Reserved space: the sum of the extents' full sizes.
	Promised resource.Quantity `json:"promised,omitempty"`
	// Space that can still be reserved.
	Available resource.Quantity `json:"available,omitempty"`
	// Number of extents.
	Extents int32 `json:"extents,omitempty"`
	// Percentage of its rated life that an SSD has used, if it reports that.
	Wear *int32 `json:"wear,omitempty"`
	// Number of uncorrectable errors, as the device counts them.
	MediaErrors int64 `json:"mediaErrors,omitempty"`
}

// Works reports whether the disk serves its extents.
func (d PoolDisk) Works() bool { return d.State == DiskReady || d.State == DiskDraining }

// Lost reports whether the disk is Failed or Missing.
func (d PoolDisk) Lost() bool { return d.State == DiskFailed || d.State == DiskMissing }

// Open reports whether the disk takes new replicas.
func (d PoolDisk) Open() bool { return d.State == DiskReady && d.Reason == "" }

// AllDisks is Disks without the pointer.
func (n PoolNode) AllDisks() []PoolDisk {
	if n.Disks == nil {
		return nil
	}
	return *n.Disks
}

// Disk finds a disk by its ID.
func (n PoolNode) Disk(id string) (PoolDisk, bool) {
	for _, d := range n.AllDisks() {
		if id != "" && d.ID == id {
			return d, true
		}
	}
	return PoolDisk{}, false
}

// On is n with the readiness and the space of one disk. Without an ID it is n.
func (n PoolNode) On(id string) PoolNode {
	if d, _ := n.Disk(id); id != "" {
		n.Ready, n.Capacity, n.Free, n.Promised, n.Available = n.Ready && d.Works(), d.Capacity, d.Free, d.Promised, d.Available
	}
	return n
}

// Evacuates reports whether a node, or a disk of it, is to be emptied.
func (p *StoragePool) Evacuates(node, disk string) bool {
	return p.Spec.Evacuate != nil && (listed(*p.Spec.Evacuate, node) || listed(*p.Spec.Evacuate, disk))
}

// GivenUp reports whether AnnotationReplaceDisk names a disk.
func (p *StoragePool) GivenUp(disk string) bool {
	return listed(strings.Split(p.Annotations[AnnotationReplaceDisk], ","), disk)
}

func listed(list []string, name string) bool {
	return name != "" && slices.ContainsFunc(list, func(s string) bool { return strings.EqualFold(strings.TrimSpace(s), name) })
}
