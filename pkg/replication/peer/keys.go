package peer

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// The files of a folder of keys.
const (
	KeyFile      = "peer.key"      // the volume's key, as NewKey makes it
	RequiredFile = "peer.required" // when it exists, peers without the key are refused
	SourceFile   = "source.key"    // of a copy: the SnapshotKey of the volume that it copies
	MoverFile    = "mover.key"     // of a volume that reads from a mover: its MoverKey
)

const (
	keySize    = 32
	maxKeyFile = 1024 // a key with room for what editors add
)

// Keys says what a process proves to others of its volume, and asks of them.
type Keys struct {
	// Dir is read at each connection, so a change holds from the next one on.
	// Empty: there is no key, and everybody is served.
	Dir string
	// Encrypt has the connections that this process makes be encrypted.
	Encrypt bool

	use   use
	given string // the key itself, in place of Dir
}

// use is what the connections are for. Those for snapshots always need a proof.
type use uint8

const (
	replicates use = iota // target and replicas
	serves                // the snapshots of this volume
	copies                // the snapshots of another volume
)

// ForSnapshots returns the keys for connections that read the snapshots of this volume.
func (k Keys) ForSnapshots() Keys {
	k.use = serves
	return k
}

// ForSource returns the keys for connections to the volume that this one is a copy of. They
// are always encrypted.
func (k Keys) ForSource() Keys {
	k.use, k.Encrypt = copies, k.Dir != "" || k.given != ""
	return k
}

// SnapshotsOf returns the keys that read the snapshots of the volume with this KeyFile.
func SnapshotsOf(text []byte) (Keys, error) {
	key, err := ParseKey(text)
	return Keys{given: string(snapshotKey(key))}, err
}

// SnapshotKey derives the key that reads the snapshots of a volume, and can do nothing else
// with it. The text has the format of KeyFile.
func SnapshotKey(text []byte) (string, error) {
	key, err := ParseKey(text)
	if err != nil {
		return "", err
	}
	return hex.EncodeToString(snapshotKey(key)), nil
}

// MoverKey derives the KeyFile of the mover that serves a backup to the volume with this KeyFile.
// It opens nothing of the volume. Its SnapshotKey is the volume's SourceFile.
func MoverKey(text []byte) (string, error) {
	key, err := ParseKey(text)
	if err != nil {
		return "", err
	}
	h := hmac.New(sha256.New, key)
	h.Write([]byte("serve backups"))
	return hex.EncodeToString(h.Sum(nil)), nil
}

func snapshotKey(key []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte("read snapshots"))
	return h.Sum(nil)
}

// held is what a folder has.
type held struct {
	key      []byte // nil: none
	required bool
}

// NewKey makes a key.
func NewKey() string {
	b := make([]byte, keySize)
	_, _ = rand.Read(b) // never fails
	return hex.EncodeToString(b)
}

// ParseKey reads a key as NewKey makes it; letter case, space around it and a byte
// order mark do not matter. No error has any of it.
func ParseKey(text []byte) ([]byte, error) {
	text = bytes.TrimSpace(bytes.TrimPrefix(text, []byte("\ufeff")))
	key := make([]byte, hex.DecodedLen(len(text)))
	if _, err := hex.Decode(key, text); err != nil || len(key) != keySize {
		return nil, fmt.Errorf("not a key: %d hexadecimal digits are wanted, there are %d characters", 2*keySize, len(text))
	}
	return key, nil
}

// Flags are the command line's, the same for each process of a volume.
func (k *Keys) Flags(f *flag.FlagSet) {
	f.StringVar(&k.Dir, "peer-keys", "", "directory with the volume's key ("+KeyFile+"), which target and replicas use to authenticate each other; without it, anyone who can reach a replica's port can read and write the volume")
	f.BoolVar(&k.Encrypt, "encrypt", false, "encrypt the connections from this process to replicas (TLS 1.3); needs --peer-keys")
}

// load reads the folder. What cannot be read is not used.
func (k Keys) load() (held, error) {
	if k.given != "" {
		return held{[]byte(k.given), true}, nil
	}
	if k.Dir == "" && k.Encrypt {
		return held{}, fmt.Errorf("%w: encryption needs a directory with the key", ErrProof)
	}
	if k.Dir == "" {
		return held{}, nil
	}
	path := filepath.Join(k.Dir, KeyFile)
	if k.use == copies {
		path = filepath.Join(k.Dir, SourceFile)
	}
	text, err := readSmall(path)
	if err != nil {
		return held{}, fmt.Errorf("%w: %w", ErrProof, err)
	}
	key, err := ParseKey(text)
	if err != nil {
		return held{}, fmt.Errorf("%w: %s: %w", ErrProof, path, err)
	}
	switch k.use {
	case serves:
		return held{snapshotKey(key), true}, nil
	case copies:
		return held{key, true}, nil
	}
	_, err = os.Stat(filepath.Join(k.Dir, RequiredFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return held{}, fmt.Errorf("%w: whether it is required: %w", ErrProof, err)
	}
	return held{key: key, required: err == nil}, nil
}

func readSmall(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxKeyFile))
}
