package proof

// CommandVerify is the mover that reads a share of a series and checks it.
const CommandVerify = "verify"

// Whole is the share that is all of a series.
const Whole = 1000

// VerifyTask names a series in the mover's store.
type VerifyTask struct {
	Series   string `json:"series"`
	Permille int32  `json:"permille"` // the share to read; the bucket knows where the last one ended
	// Points are those that the series must have.
	Points []string `json:"points,omitempty"`
}

// Verification is the result of CommandVerify. A mover that could not record damage in the bucket
// reports it together with its failure.
type Verification struct {
	Bytes int64 `json:"bytes"` // that were read
	// Damaged has a bit for each of the task's points. Their names would not fit into a report.
	Damaged Bits `json:"damaged,omitempty"`
	// DamagedPoints counts all that are damaged or missing, whether or not the task names them.
	DamagedPoints int    `json:"damagedPoints,omitempty"`
	Detail        string `json:"detail,omitempty"` // what is damaged, for people
}

// Bits is a set of small numbers.
type Bits []byte

// With returns the set with one more number.
func (b Bits) With(n int) Bits {
	b = append(b, make(Bits, max(0, n/8+1-len(b)))...)
	b[n/8] |= 1 << (n % 8)
	return b
}

// Has reports whether a number is in the set.
func (b Bits) Has(n int) bool { return n >= 0 && n/8 < len(b) && b[n/8]&(1<<(n%8)) != 0 }
