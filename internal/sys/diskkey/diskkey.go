// Package diskkey reads the keys of encryption at rest, from a Secret or from the directory at
// which one is mounted. A key is the passphrase of a LUKS2 header. It does not encrypt data: each
// extent has its own random data key, which its header wraps.
package diskkey

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/cask-storage/cask/internal/sys/secretfile"
)

// The entries of a Secret. Others are ignored.
const (
	CurrentEntry   = "key"
	PreviousPrefix = "previous" // previous, previous-2, …
)

// Limits.
const (
	MinLength   = 32
	MaxLength   = 512 // as cryptsetup's prompt
	MaxPrevious = 8
)

// Iterations is the cost of PBKDF2, in a header and for an ID. Keys are long, so it is low enough
// for a replica that wakes.
const Iterations = 100_000

// Key is a passphrase. It prints as its ID.
type Key struct {
	text string
	id   string
}

// ID names the key in headers, errors and the status. It is as slow to guess from as a header.
func (k Key) ID() string { return k.id }

// Text returns the passphrase.
func (k Key) Text() string { return k.text }

func (k Key) String() string { return "key " + k.id }

// Generate returns the text of a new key.
func Generate() string {
	b := make([]byte, 32)
	_, _ = rand.Read(b) // it never fails
	return base64.StdEncoding.EncodeToString(b)
}

// ParseKey accepts a key as editors and shells save it.
func ParseKey(raw []byte) (Key, error) {
	text := strings.TrimSpace(secretfile.Line(raw))
	unprintable := strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
	if unprintable || len(text) < MinLength || len(text) > MaxLength {
		return Key{}, fmt.Errorf("a key is one line of %d to %d ASCII characters, as from: openssl rand -base64 32", MinLength, MaxLength)
	}
	id, err := identify(text)
	return Key{text, id}, err
}

// knownIDs has the ID of each key so far, by its hash. Callers read the same few keys again and again.
var knownIDs sync.Map

func identify(text string) (string, error) {
	hash := sha256.Sum256([]byte(text))
	if id, ok := knownIDs.Load(hash); ok {
		return id.(string), nil
	}
	sum, err := pbkdf2.Key(sha256.New, text, []byte("cask key id, version 1"), Iterations, 8)
	if err != nil {
		return "", err
	}
	id := hex.EncodeToString(sum)
	knownIDs.Store(hash, id)
	return id, nil
}

// Ring is the current key, followed by the previous ones. Empty: there is no key.
type Ring []Key

// Find returns the key with this ID.
func (r Ring) Find(id string) (Key, bool) {
	i := slices.IndexFunc(r, func(k Key) bool { return k.id == id })
	if i < 0 {
		return Key{}, false
	}
	return r[i], true
}

// IDs lists the IDs of the keys.
func (r Ring) IDs() (ids []string) {
	for _, k := range r {
		ids = append(ids, k.id)
	}
	return ids
}

func isKeyEntry(name string) bool {
	return name == CurrentEntry || strings.HasPrefix(name, PreviousPrefix)
}

// Parse reads the data of a Secret.
func Parse(entries map[string][]byte) (Ring, error) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(entries)), func(name string) bool { return !isKeyEntry(name) })
	switch {
	case !slices.Contains(names, CurrentEntry):
		return nil, fmt.Errorf("it has no entry %q", CurrentEntry)
	case len(names) > 1+MaxPrevious:
		return nil, fmt.Errorf("it has more than %d previous keys; remove those that no replica needs", MaxPrevious)
	}
	var ring Ring
	for _, name := range names { // "key" sorts first
		k, err := ParseKey(entries[name])
		if err != nil {
			return nil, fmt.Errorf("entry %q: %w", name, err)
		}
		ring = append(ring, k)
	}
	return ring, nil
}

// Load reads a directory with a file for each entry, or a file with one key.
func Load(path string) (Ring, error) {
	entries, err := readEntries(path)
	if err != nil {
		return nil, fmt.Errorf("keys: %w", err)
	}
	ring, err := Parse(entries)
	if err != nil {
		return nil, fmt.Errorf("keys in %s: %w", path, err)
	}
	return ring, nil
}

func readEntries(path string) (map[string][]byte, error) {
	if st, err := os.Stat(path); err != nil || !st.IsDir() {
		raw, err := readFile(path)
		return map[string][]byte{CurrentEntry: raw}, err
	}
	// The kubelet changes all entries at once, by replacing this link.
	if dir, err := filepath.EvalSymlinks(filepath.Join(path, "..data")); err == nil {
		path = dir
	}
	files, err := os.ReadDir(path)
	entries := map[string][]byte{}
	for _, f := range files {
		if err == nil && isKeyEntry(f.Name()) {
			entries[f.Name()], err = readFile(filepath.Join(path, f.Name()))
		}
	}
	return entries, err
}

// readFile reads enough to tell that a key is too long, also in UTF-16.
func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	raw, err := io.ReadAll(io.LimitReader(f, 4*MaxLength))
	return raw, errors.Join(err, f.Close())
}
