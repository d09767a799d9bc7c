package proof

// FileSystemState is what the check of a file system has found.
type FileSystemState string

// The states of a file system.
const (
	FileSystemClean       FileSystemState = "Clean"
	FileSystemDamaged     FileSystemState = "Damaged"
	FileSystemNeedsReplay FileSystemState = "NeedsReplay" // an XFS whose log only a mount can replay
	FileSystemUnformatted FileSystemState = "Unformatted" // every byte is zero: no pod has used the claim
)

// Check is the termination message of `cask-csi check`, as JSON.
type Check struct {
	State FileSystemState `json:"state"`
	// Detail has the first findings of a damaged file system.
	Detail string `json:"detail,omitempty"`
}
