package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// StoragePoolSpec says where on the nodes Cask may store data.
// +kubebuilder:validation:XValidation:rule="has(self.devices) == has(oldSelf.devices)",message="a pool is either a directory or devices; create a second pool, and move the volumes"
// +kubebuilder:validation:XValidation:rule="self.engine == 'SPDK' ? has(self.spdk) && has(self.devices) : !has(self.spdk)",message="engine SPDK needs spdk and devices, and spdk is only for that engine"
// +kubebuilder:validation:XValidation:rule="self.engine in ['VhostUser', 'SPDK'] || !has(self.polling) || !self.polling",message="polling is for the engines VhostUser and SPDK"
// +kubebuilder:validation:XValidation:rule="self.engine != 'ZFS' || !has(self.devices)",message="engine ZFS takes no devices: create a zpool on them, and mount a dataset at the directory"
type StoragePoolSpec struct {
	// Storage engine that provides extents. File stores each one as a sparse file. VhostUser
	// serves these files through qemu-storage-daemon. SPDK stores logical volumes. ZFS stores
	// zvols on the ZFS of the node's kernel, below the dataset that is mounted at the directory.
	// +kubebuilder:validation:Enum=File;VhostUser;SPDK;ZFS
	// +kubebuilder:default=File
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="the engine of a pool cannot change; create a second pool"
	Engine string `json:"engine,omitempty"`
	// Directory for the data, as an absolute path that is the same on every selected node.
	// With devices it holds only sockets and locks.
	// +kubebuilder:validation:Pattern=`^/([^/]+/)*[^/]+$`
	// +kubebuilder:validation:MaxLength=255
	// +kubebuilder:validation:XValidation:rule="!self.split('/').exists(p, p == '.' || p == '..')",message="the directory must not have . or .. in its path"
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="the directory of a pool cannot change; create a second pool"
	Directory string `json:"directory"`
	// Raw disks for the data. When absent, the data is in the directory.
	// +optional
	Devices *PoolDevices `json:"devices,omitempty"`
	// Settings of the engine SPDK.
	// +optional
	SPDK *PoolSPDK `json:"spdk,omitempty"`
	// Whether busy replicas poll their vhost-user back end, which costs CPU time. A change
	// applies to a replica when it connects again.
	// +optional
	Polling bool `json:"polling,omitempty"`
	// Names of nodes and IDs of disks to evacuate. They get no new replicas. Each replica on
	// them is removed when its replacement is in sync elsewhere.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=1024
	// +kubebuilder:validation:items:MaxLength=253
	Evacuate *[]string `json:"evacuate,omitempty"`
	// How replicas are spread over the nodes. When absent, they move only on request.
	// +optional
	Rebalance *PoolRebalance `json:"rebalance,omitempty"`
	// Label selector for the nodes of the pool. All nodes when absent.
	// +optional
	NodeSelector *metav1.LabelSelector `json:"nodeSelector,omitempty"`
	// Taints of the pool's nodes that volumes tolerate. A node gets no new replicas if it has
	// another taint that prevents scheduling.
	// ---
	// It is a pointer, so that specs can be compared.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=32
	Tolerations *[]Toleration `json:"tolerations,omitempty"`
	// Percentage of the directory's file system that is kept as headroom, and never reserved
	// for volumes.
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=90
	// +kubebuilder:default=10
	// +optional
	ReservePercent *int32 `json:"reservePercent,omitempty"`
	// Percentage of the space after reservePercent that may be reserved for volumes. 100 means
	// no overcommit.
	// +kubebuilder:validation:Minimum=100
	// +kubebuilder:validation:Maximum=10000
	// +kubebuilder:default=100
	// +optional
	OvercommitPercent *int32 `json:"overcommitPercent,omitempty"`
}

// Toleration is a taint that the pods of volumes tolerate. It is like the toleration of a
// pod, but always names its taint and has no time limit: a toleration of every taint would
// bring pods back to a node that is being drained.
// +kubebuilder:validation:XValidation:rule="!has(self.value) || size(self.value) == 0 || !has(self.operator) || self.operator != 'Exists'",message="operator Exists matches any value: remove the value, or set operator Equal"
type Toleration struct {
	// Key of the taint.
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=317
	// +kubebuilder:validation:Pattern=`^([a-z0-9]([-.a-z0-9]*[a-z0-9])?/)?[A-Za-z0-9]([-_.A-Za-z0-9]*[A-Za-z0-9])?$`
	Key string `json:"key"`
	// How the value is compared: Exists matches any value, Equal matches the given one.
	// Defaults to Equal.
	// +optional
	// +kubebuilder:validation:Enum=Exists;Equal
	Operator string `json:"operator,omitempty"`
	// Value of the taint, for the operator Equal.
	// +optional
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:Pattern=`^([A-Za-z0-9]([-_.A-Za-z0-9]*[A-Za-z0-9])?)?$`
	Value string `json:"value,omitempty"`
	// Effect of the taint. Any effect when absent.
	// +optional
	// +kubebuilder:validation:Enum=NoSchedule;PreferNoSchedule;NoExecute
	Effect string `json:"effect,omitempty"`
}

// PoolNode is one node's part of a pool. The node's IO container reports it with
// server-side apply as field manager ioc-<node>. The operator only removes entries, those
// of nodes that left the cluster or the pool.
type PoolNode struct {
	// Name of the node.
	Name string `json:"name"`
	// Whether the node's directory can be used.
	Ready bool `json:"ready"`
	// Identifier that is written into the directory when it is first used. After that, a
	// directory with another identifier or without one is rejected.
	PoolID string `json:"poolID,omitempty"`
	// Size of the directory's file system.
	Capacity resource.Quantity `json:"capacity,omitempty"`
	// Free space of the directory's file system.
	Free resource.Quantity `json:"free,omitempty"`
	// Reserved space: the sum of the extents' full sizes.
	Promised resource.Quantity `json:"promised,omitempty"`
	// Space that can still be reserved for volumes on this node. It accounts for
	// reservePercent, overcommitPercent and other data on the file system. The operator places
	// no more than that. With devices, it is the largest available space of any one disk.
	Available resource.Quantity `json:"available,omitempty"`
	// Number of extents in the directory.
	Extents int32 `json:"extents,omitempty"`
	// Whether this node's IO container gives each replica its own extent as an open file,
	// so that the replica's pod does not see the directory.
	// +optional
	Handles bool `json:"handles,omitempty"`
	// Disks of a pool of devices, and other devices that it lists or proposes.
	// +optional
	// +listType=atomic
	Disks *[]PoolDisk `json:"disks,omitempty"`
	// Extents that no Volume lists. Absent when the node cannot search its directory.
	// +optional
	Search *ExtentSearch `json:"search,omitempty"`
	// Short reason why the directory cannot be used or needs attention. Otherwise it is Ready.
	Reason string `json:"reason,omitempty"`
	// Explanation of the reason, with what to do.
	Message string `json:"message,omitempty"`
}

// ClosedNode is a node that the pool selects but that takes no new replicas.
type ClosedNode struct {
	// Name of the node.
	Name string `json:"name"`
	// Why the node takes no new replicas: Tainted, Cordoned or NotReady. A Cordoned or
	// NotReady node is expected to return.
	Reason string `json:"reason"`
	// Explanation of the reason.
	Message string `json:"message,omitempty"`
}

// The reasons of a ClosedNode.
const (
	ClosedTainted  = "Tainted"
	ClosedCordoned = "Cordoned"
	ClosedNotReady = "NotReady"
)

// StoragePoolStatus is the observed state of the pool, as its nodes report it.
type StoragePoolStatus struct {
	// Reports of the pool's nodes.
	// +listType=map
	// +listMapKey=name
	// +optional
	Nodes []PoolNode `json:"nodes,omitempty"`
	// Selected nodes that take no new replicas now, and why. Replicas that are already
	// there stay. Written by the operator.
	// +listType=map
	// +listMapKey=name
	// +optional
	Closed []ClosedNode `json:"closed,omitempty"`
	// Conditions of the pool.
	// +listType=map
	// +listMapKey=type
	// +optional
	Conditions []metav1.Condition `json:"conditions,omitempty"`
	// Ready nodes out of all selected nodes, such as "2/3".
	ReadyNodes string `json:"readyNodes,omitempty"`
	// Size of the file systems of all ready nodes.
	Capacity *resource.Quantity `json:"capacity,omitempty"`
	// Space that can still be reserved for volumes on all ready nodes.
	Available *resource.Quantity `json:"available,omitempty"`
	// Number of replicas in the pool.
	Replicas int32 `json:"replicas,omitempty"`
}

// The condition types of a StoragePool, written by the operator.
const (
	ConditionReady     = "Ready"     // every selected node is ready
	ConditionEvacuated = "Evacuated" // what spec.evacuate names has no replicas
)

// StoragePool is a set of directories or disks on nodes that store replicas.
// +kubebuilder:object:root=true
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z]([-a-z0-9]{0,48}[a-z0-9])?$')",message="a StoragePool's name starts with a letter, ends with a letter or digit, has only lowercase letters, digits and '-', and at most 50 of them: the names of its pods are derived from it"
// +kubebuilder:subresource:status
// +kubebuilder:resource:scope=Cluster,shortName=csp
// +kubebuilder:printcolumn:name="Nodes",type=string,JSONPath=`.status.readyNodes`
// +kubebuilder:printcolumn:name="Capacity",type=string,JSONPath=`.status.capacity`
// +kubebuilder:printcolumn:name="Available",type=string,JSONPath=`.status.available`
// +kubebuilder:printcolumn:name="Replicas",type=integer,JSONPath=`.status.replicas`
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name="Directory",type=string,priority=1,JSONPath=`.spec.directory`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type StoragePool struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Where on the nodes Cask may store data.
	Spec StoragePoolSpec `json:"spec"`
	// Observed state of the pool, as its nodes report it.
	Status StoragePoolStatus `json:"status,omitempty"`
}

// StoragePoolList is a list of StoragePools.
// +kubebuilder:object:root=true
type StoragePoolList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []StoragePool `json:"items"`
}
