// Package pack stores frames in the objects of a bucket, and reads single frames again. Parts and index objects are packs.
//
//	bytes 0-7    "caskpak1"
//	bytes 8-15   size of the object, big-endian
//	bytes 16-47  HMAC-SHA-256 of the object's ID as text and of the bytes from 48 on
//	bytes 48-    an age file. Its plaintext is zstd frames, one after another
//
// The HMAC lets a cluster check an object that it cannot decrypt.
//
// # Concurrency
//
// A Reader is safe for concurrent use. A Writer belongs to one goroutine, and owns those that upload.
package pack

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cask-storage/cask/internal/backup/bucket"
)

// The format. These values are frozen.
const (
	magic      = "caskpak1"
	headerSize = 48
	copySuffix = ".copy"

	MaxSize  = 32 << 20 // of an object
	MaxFrame = 4 << 20  // before compression

	maxCompressed = MaxFrame + MaxFrame/64
)

// ErrDamaged is the class of errors about data that the store certainly cannot provide.
var ErrDamaged = errors.New("the backup is damaged")

// ID names a pack.
type ID struct {
	Begun  uint64 // the number of the newest manifest that its writer had seen
	Random uint64
}

func (id ID) String() string { return fmt.Sprintf("%012d-%016x", id.Begun, id.Random) }

// MarshalText implements encoding.TextMarshaler.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText accepts only what MarshalText returns.
func (id *ID) UnmarshalText(text []byte) error {
	first, second, _ := strings.Cut(string(text), "-")
	begun, err1 := strconv.ParseUint(first, 10, 64)
	random, err2 := strconv.ParseUint(second, 16, 64)
	*id = ID{begun, random}
	if err1 != nil || err2 != nil || id.String() != string(text) {
		return fmt.Errorf("%.40q is not the ID of an object", text)
	}
	return nil
}

// Ref is the place of a compressed frame in the plaintext of a pack.
type Ref struct {
	Object         ID
	Offset, Length uint32
}

// Place is where the packs of one kind are.
type Place struct {
	Bucket   bucket.Bucket
	Prefix   string // ends in a slash
	Mirrored bool   // each pack is stored twice
	MACKey   []byte
}

// Keys returns the keys of a pack's copies.
func (p Place) Keys(id ID) []string {
	key := p.Prefix + id.String()
	if p.Mirrored {
		return []string{key, key + copySuffix}
	}
	return []string{key}
}

// Parse is the reverse of Keys.
func (p Place) Parse(key string) (id ID, ok bool) {
	name, ok := strings.CutPrefix(key, p.Prefix)
	if p.Mirrored {
		name = strings.TrimSuffix(name, copySuffix)
	}
	ok = ok && id.UnmarshalText([]byte(name)) == nil
	return id, ok
}

// header returns the first bytes of an object from the others.
func (p Place) header(id ID, body []byte) []byte {
	mac := hmac.New(sha256.New, p.MACKey)
	mac.Write([]byte(id.String()))
	mac.Write(body)
	return mac.Sum(binary.BigEndian.AppendUint64([]byte(magic), uint64(headerSize+len(body))))
}

// Check reads one copy of a pack, and returns its bytes if they are intact.
func (p Place) Check(ctx context.Context, id ID, key string) ([]byte, error) {
	for range 2 { // the first download may have been corrupted on its way
		data, err := p.Bucket.Get(ctx, key, MaxSize)
		if err != nil {
			return nil, classify(key, err)
		}
		if len(data) > headerSize && hmac.Equal(data[:headerSize], p.header(id, data[headerSize:])) {
			return data, nil
		}
	}
	return nil, damaged(key, errors.New("its checksum is wrong"))
}

// classify turns the errors of a bucket that are certain into damage.
func classify(key string, err error) error {
	if errors.Is(err, bucket.ErrNotFound) || errors.Is(err, bucket.ErrRange) || errors.Is(err, bucket.ErrTooLarge) {
		return damaged(key, err)
	}
	return err
}

func damaged(key string, cause error) error {
	return fmt.Errorf("%w: object %s: %w", ErrDamaged, key, cause)
}
