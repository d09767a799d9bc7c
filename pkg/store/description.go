package store

// MaxDescription bounds a description, in bytes.
const MaxDescription = 768 << 10

// Describer is a Store that also keeps a description of its volume, for recovery without a
// cluster. The store does not interpret it. Only the goroutine that calls Apply may call it.
type Describer interface {
	// SetDescription replaces the description as a whole. It is stable when the next SetMeta
	// returns, at the latest. After an error the store remains usable, with the old description.
	SetDescription(b []byte) error
}

// View is a store that was opened without changing it. After a crash, mark and content may lack
// the last seconds, which are in its logs.
type View struct {
	Info
	Meta        []byte // nil: none was set
	Description []byte // nil: none was set, or it cannot be read
	Snapshots   []SnapshotInfo
	KeyID       string // as in a Report
	ReadAt      func(p []byte, off uint64) error
}
