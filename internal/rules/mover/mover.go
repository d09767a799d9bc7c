// Package mover is the contract between the operator and its mover pods. A mover has no token for
// the API server. It gets everything as arguments and files, and only answers:
//
//	cask-mover COMMAND --store=JSON --task=JSON
//
//	direction  what                    how
//	---------  ----------------------  ---------------------------------------------------
//	in         the BackupStore         --store, a Store
//	in         what to do              --task, a type that belongs to the command
//	in         credentials and keys    files below Root
//	out        how it has ended        a Report, as the container's termination message
//	out        progress, or state      JSON at StatusPath on the health port
//
// A mover can be older or newer than the operator. So fields are added, and none changes.
package mover

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Root has a mover's files, in these directories.
const (
	Root           = "/secrets"
	CredentialsDir = "store"    // the store's Secret
	IdentityDir    = "identity" // the store's private key, for movers that read data
	ClusterDir     = "cluster"  // SeedFile
	SourcesDir     = "sources"  // for each volume a directory of its name, with the key that reads its snapshots
)

// SeedFile has the cluster's own secret: 32 random bytes as hexadecimal digits.
const SeedFile = "seed"

// StatusPath is where a mover answers with its progress or state.
const StatusPath = "/status"

// Store is a BackupStore without its metadata and status.
type Store struct {
	Name string `json:"name"`
	v1alpha1.BackupStoreSpec
}

// StoreOf returns what a mover needs of a BackupStore. It leaves out what only the operator uses, so that a
// change of that restarts no mover.
func StoreOf(s *v1alpha1.BackupStore) Store {
	out := Store{Name: s.Name, BackupStoreSpec: s.Spec}
	out.Namespaces, out.VerifyEvery = nil, ""
	return out
}

// Reasons of failures that any command can have. They become reasons of conditions.
const (
	ReasonInvalid     = "InvalidSettings"  // of the store or its Secrets
	ReasonDenied      = "AccessDenied"     // the service refuses the credentials
	ReasonUnavailable = "StoreUnavailable" // no answer, or no such bucket
	ReasonFull        = "StoreFull"
	ReasonKey         = "KeyMismatch" // no key of the mover opens the series
	ReasonNotFound    = "NotFound"    // the bucket lacks the series or the point
	ReasonInterrupted = "Interrupted" // the pod was told to stop
	ReasonFailed      = "MoverFailed" // anything else
)

// MaxReport is the kubelet's limit for a termination message, in bytes.
const MaxReport = 4096

// maxMessage leaves room for a result, also if each byte must be escaped with a backslash.
const maxMessage = 900

// Report says how a mover has ended.
type Report struct {
	// Reason is empty after success.
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
	// Result has a type that belongs to the command. A failure can have one too.
	Result json.RawMessage `json:"result,omitempty"`
}

// Failed reports whether the mover has not done its task.
func (r Report) Failed() bool { return r.Reason != "" }

// Decode reads the result into a pointer. It changes nothing if there is no result.
func (r Report) Decode(into any) error {
	if len(r.Result) == 0 {
		return nil
	}
	return json.Unmarshal(r.Result, into)
}

// Encode returns at most MaxReport bytes. A result that does not fit makes the report a failure.
func (r Report) Encode() []byte {
	if len(r.Message) > maxMessage {
		r.Message = strings.ToValidUTF8(r.Message[:maxMessage], "") + "..."
	}
	text, err := json.Marshal(r)
	if err == nil && len(text) <= MaxReport {
		return text
	}
	return Report{Reason: ReasonFailed, Message: fmt.Sprintf("the mover's report has %d bytes, and the limit is %d; see its log", len(text), MaxReport)}.Encode()
}

// ParseReport reads a termination message. It returns false for any other text, such as the end
// of a log.
func ParseReport(text string) (r Report, ok bool) {
	decoder := json.NewDecoder(strings.NewReader(text))
	if decoder.Decode(&r) != nil || decoder.More() {
		return Report{}, false
	}
	return r, true
}
