package proof

// CommandCompare is the mover that compares a restored volume with its backup.
const CommandCompare = "compare"

// CompareTask names a backup in the mover's store, and the block device of its restore.
type CompareTask struct {
	Series string `json:"series"`
	Point  string `json:"point"`
	Member string `json:"member,omitempty"`
	Device string `json:"device"`
}

// Comparison is the result of CommandCompare.
type Comparison struct {
	Compared uint64 `json:"compared"` // bytes
	// Differs counts the bytes that are not those of the backup, or that the backup cannot tell.
	Differs uint64 `json:"differs,omitempty"`
	FirstAt uint64 `json:"firstAt,omitempty"` // offset of the first of them
}

// ReasonUnreadable is the failure of a mover, and of a drill, whose backup is damaged or missing.
const ReasonUnreadable = "BackupUnreadable"
