package v1alpha1

import "strings"

// ShareAccess opens a share to machines outside the cluster. It has no effect on other volumes.
type ShareAccess struct {
	// Address ranges, in CIDR notation, that may mount the share with plain NFS 4.1 or 4.2. Their
	// root user is mapped to the ID 65534.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=32
	// +kubebuilder:validation:items:MaxLength=49
	// +kubebuilder:validation:items:Pattern=`^[0-9a-f.:]+/[0-9]{1,3}$`
	NFSAllow []string `json:"nfsAllow,omitempty"`
	// Name of the Secret with the accounts for SMB, in the namespace of the volume's pods. Each key
	// is a user name, and its value the password. When absent, there is no SMB server.
	// +optional
	// +kubebuilder:validation:MaxLength=253
	SMBSecret string `json:"smbSecret,omitempty"`
	// User and group that all SMB accounts act as, as UID:GID. Defaults to 1000:1000.
	// +optional
	// +kubebuilder:validation:Pattern=`^[0-9]{1,10}:[0-9]{1,10}$`
	SMBOwner string `json:"smbOwner,omitempty"`
	// Type of the Service for plain NFS and SMB. Defaults to ClusterIP.
	// +optional
	// +kubebuilder:validation:Enum=ClusterIP;NodePort;LoadBalancer
	ShareService string `json:"shareService,omitempty"`
}

// IsOpen reports whether machines outside the cluster may use the share.
func (a ShareAccess) IsOpen() bool { return len(a.NFSAllow) > 0 || a.SMBSecret != "" }

// VolumeShare says where a share is served. The share's pod writes all but address.
type VolumeShare struct {
	// Address for nodes, as host:port. It belongs to a Service that outlives the pod. Written by the
	// operator.
	// +optional
	Address string `json:"address,omitempty"`
	// Name of the share's pod.
	// +optional
	Pod string `json:"pod,omitempty"`
	// Name of the node that the pod runs on.
	// +optional
	Node string `json:"node,omitempty"`
	// IDs of the clients that may be connected. An ID is added before its node is admitted, and
	// removed only after the server has finished that node's last request.
	// +optional
	// +listType=set
	Clients []string `json:"clients,omitempty"`
}

// ConditionShared is False while a share is needed and its pod does not serve (operator).
const ConditionShared = "ShareReady"

// RoleShare is the value of LabelRole on the objects of a share.
const RoleShare = "share"

// Ports of a share's pod and Services.
const (
	PortShare = 4503 // for nodes, which prove the volume's key
	PortNFS   = 2049
	PortSMB   = 445
)

// ExitDiskFailed is the exit code of a share's container whose file system has failed. Only a new
// pod gets it mounted again.
const ExitDiskFailed = 3

// diskSuffix cannot be part of the name of a Volume.
const diskSuffix = ".xfs"

// DiskHandle is the CSI volume ID with which a share's pod uses its Volume as an ordinary file
// system. Other pods use the Volume's name. Both can be on one node.
func DiskHandle(volume string) string { return volume + diskSuffix }

// BlockHandle is the CSI volume ID of the volume's Attachments.
func (v *Volume) BlockHandle() string {
	if v.Spec.Share {
		return DiskHandle(v.Name)
	}
	return v.Name
}

// ParseHandle returns the Volume of a CSI volume ID, and whether the ID is a DiskHandle.
func ParseHandle(handle string) (volume string, isDisk bool) {
	return strings.CutSuffix(handle, diskSuffix)
}
