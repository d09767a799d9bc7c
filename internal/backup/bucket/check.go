package bucket

import (
	"fmt"
	"math"
	"regexp"
	"strings"
)

const maxKeyLength = 512 // the prefix has as much, and S3 allows 1024

var keyPattern = regexp.MustCompile(`^[\w=+-][\w.=+-]{0,199}(/[\w=+-][\w.=+-]{0,199})*$`)

// CheckKey accepts names with slashes between them. A name has up to 200 letters, digits and characters of "_.=+-",
// and does not begin with a dot. Some stores keep objects as files, so a key must not be the directory of another key.
func CheckKey(key string) error {
	if len(key) > maxKeyLength || !keyPattern.MatchString(key) {
		return fmt.Errorf("%w: key %.100q: use up to %d letters, digits and characters of _.=+-, with single slashes between names",
			ErrInvalid, key, maxKeyLength)
	}
	return nil
}

// Check refuses a range that no object can have.
func (r Range) Check() error {
	if r.Offset < 0 || r.Length <= 0 || r.Length > MaxObjectSize || r.Offset > math.MaxInt64-r.Length {
		return fmt.Errorf("%w: range of %d bytes at %d: the length must be from 1 to %d", ErrInvalid, r.Length, r.Offset, MaxObjectSize)
	}
	return nil
}

// Check refuses options that select no page.
func (o ListOptions) Check() error {
	if o.Limit < 0 || o.Limit > MaxPageSize {
		return fmt.Errorf("%w: a page of %d objects: the limit is %d", ErrInvalid, o.Limit, MaxPageSize)
	}
	if o.Prefix == "" {
		return nil
	}
	name, isDirectory := strings.CutSuffix(o.Prefix, "/")
	if o.Shallow && !isDirectory {
		return fmt.Errorf("%w: the prefix %q of a shallow list must end in a slash", ErrInvalid, o.Prefix)
	}
	return CheckKey(name)
}
