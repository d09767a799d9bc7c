package store

// Reporter is a Store that says how it keeps its content. Any goroutine may call it.
type Reporter interface {
	Report() (Report, error)
}

// Report goes from a replica to its target as JSON, so fields can only be added.
type Report struct {
	KeyID string `json:"keyID,omitempty"` // of the key that the extent needs; empty: it is not encrypted
	// Data is the size of all blocks of the content that are not holes, in bytes.
	Data uint64 `json:"data,omitempty"`
	// Compressed is the bytes of Data that compression saves, after the cost of the blocks' pointers.
	Compressed uint64 `json:"compressed,omitempty"`
	// Deduplicated is the bytes that deduplication saves, in the content and its snapshots.
	Deduplicated uint64 `json:"deduplicated,omitempty"`
	// TableFull says that new blocks are deduplicated only against those that are in the table.
	TableFull bool `json:"tableFull,omitempty"`
}
