package target

// Throttling says how a volume stands to its I/O limits.
type Throttling struct {
	AtLimit bool // requests wait most of the time
}
