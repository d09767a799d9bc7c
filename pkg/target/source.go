package target

// SourceHealth says whether a copy can read its source.
type SourceHealth struct {
	Reason  string // empty: it can
	Message string
}

// The reasons of a SourceHealth. All begin with "Source".
const (
	ReasonSourceUnreachable = "SourceUnreachable" // the source's target does not answer
	ReasonSourceGone        = "SourceGone"        // the source does not have the snapshot
	ReasonSourceDamaged     = "SourceDamaged"     // no replica of the source can read some blocks
)

// Further reasons for a source that is a backup.
const (
	ReasonSourceKeyMissing = "SourceKeyMissing" // the mover has no private key
	ReasonSourceKeyWrong   = "SourceKeyWrong"   // its keys do not open the backup
	ReasonSourceInvalid    = "SourceInvalid"    // another size, a corrupt manifest or a newer format
)
