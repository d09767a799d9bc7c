package replication

import "testing"

// The status of a Volume has a failure only as its reason.
func TestTransientReasons(t *testing.T) {
	for reason, want := range map[string]bool{"NoSpace": true, "ExtentInUse": true, "KeyMissing": true,
		"IOError": false, "ExtentMissing": false, "OfANewerRelease": false, "": false} {
		code, known := ParseCode(reason)
		if code.IsTransient() != want || known != (code.String() == reason) {
			t.Errorf("%q is %v, known: %v, transient: %v", reason, code, known, code.IsTransient())
		}
	}
}
