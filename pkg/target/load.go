package target

// Throttling says how a volume stands to its I/O limits.
type Throttling struct {
	AtLimit bool // requests wait most of the time
}

// Load says how much a volume is used.
type Load struct {
	Busy bool // it has had many requests lately
}

// Requests counts the reads, writes and flushes that have ended.
func (t *Target) Requests() (n uint64) {
	for op := range t.stats.ops {
		n += t.stats.ops[op].Load()
	}
	return n
}
