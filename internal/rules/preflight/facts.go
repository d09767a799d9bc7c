package preflight

import "time"

// Facts are what `cask-csi probe` prints about a node. Its JSON is read by plugins of other
// versions: add fields, but do not change them.
type Facts struct {
	Time   time.Time `json:"time"`
	Kernel string    `json:"kernel"` // as uname -r

	// Why each device cannot be opened; empty if it can.
	FuseError    string `json:"fuseError,omitempty"`
	LoopError    string `json:"loopError,omitempty"`
	FabricsError string `json:"fabricsError,omitempty"`

	NVMeTCP  Support `json:"nvmeTCP,omitempty"`
	NVMeAuth Support `json:"nvmeAuth,omitempty"`
	Ext4     Support `json:"ext4,omitempty"`
	XFS      Support `json:"xfs,omitempty"`

	SELinuxEnforcing bool `json:"seLinuxEnforcing,omitempty"`
	SELinuxConfines  bool `json:"seLinuxConfines,omitempty"` // a process has the type container_t
	LVMActivates     bool `json:"lvmActivates,omitempty"`    // udev activates volume groups on any new device
	Multipathd       bool `json:"multipathd,omitempty"`

	Kubelet     Kubelet     `json:"kubelet"`
	Directories []Directory `json:"directories,omitempty"`
}

// Support says whether the kernel has a feature, built in or as a module.
type Support string

// The values of Support.
const (
	Unknown Support = ""
	Yes     Support = "yes"
	No      Support = "no"
)

// Kubelet describes the kubelet's directory.
type Kubelet struct {
	Process string `json:"process,omitempty"` // name of the process that has the kubelet; empty if none was found
	Dir     string `json:"dir,omitempty"`     // empty if it was not found
	// Resolved says that Dir comes from the mount table, so the kubelet may know it by a symbolic link.
	Resolved bool `json:"resolved,omitempty"`
	// ExpectedLeadsHere says that the directory that the probe was told leads to the same place as Dir.
	ExpectedLeadsHere bool `json:"expectedLeadsHere,omitempty"`
	Shared            bool `json:"shared,omitempty"` // mounts below Dir propagate
}

// Directory describes the directory of a pool or, if it does not exist yet, its nearest parent.
type Directory struct {
	Path        string `json:"path"`
	Error       string `json:"error,omitempty"` // if set, nothing else is known
	FileSystem  string `json:"fileSystem,omitempty"`
	ReadOnly    bool   `json:"readOnly,omitempty"`
	Capacity    int64  `json:"capacity,omitempty"`    // bytes
	Free        int64  `json:"free,omitempty"`        // bytes
	Hidden      bool   `json:"hidden,omitempty"`      // the kubelet has something else at this path
	WithKubelet bool   `json:"withKubelet,omitempty"` // on the file system of the kubelet's directory

	// If it is or was the directory of a pool: the names in its marker.
	MarkedPool string `json:"markedPool,omitempty"`
	MarkedNode string `json:"markedNode,omitempty"`
	// Otherwise, the name of one thing in it. Empty if a new pool can use it.
	Contains string `json:"contains,omitempty"`
}
