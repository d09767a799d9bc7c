// Package luks writes and reads the one kind of detached LUKS2 header that an encrypted extent has:
// AES-256-XTS in sectors of 4096 bytes from offset 0, and one keyslot with PBKDF2-SHA256. Its label
// is the ID of the key. The format is that of the LUKS2 On-Disk Format Specification, and
// cryptsetup is its judge.
//
// libcryptsetup needs a file for a header, which a vhost-user disk does not have.
package luks

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"reflect"

	"github.com/google/uuid"

	"github.com/cask-storage/cask/internal/sys/diskkey"
)

// Sizes in bytes.
const (
	DataKeySize = 64
	Size        = 2*metadataSize + keyslotSize // of what Format returns
	// Room is what a header declares. cryptsetup needs the rest to decrypt a device.
	Room = 1 << 20

	binarySize   = 4096
	metadataSize = 16 << 10 // the binary header and the JSON; a header has two
	keyslotSize  = 258048   // the stripes, rounded up to 4096
)

// The errors.
var (
	ErrNoHeader = errors.New("there is no LUKS2 header")
	ErrDamaged  = errors.New("the LUKS2 header is damaged")
	ErrUnknown  = errors.New("the LUKS2 header has unknown settings")
)

var magics = [2]string{"LUKS\xba\xbe", "SKUL\xba\xbe"}

type binaryHeader struct {
	Magic        [6]byte
	Version      uint16
	Size, SeqID  uint64
	Label        [48]byte
	ChecksumName [32]byte
	Salt         [64]byte
	UUID         [40]byte
	Subsystem    [48]byte
	Offset       uint64
	_            [184]byte
	Checksum     [64]byte
}

const checksumAt = 448

// Header is a header whose metadata is whole.
type Header struct {
	KeyID   string
	values  values
	keyslot []byte
}

// Format returns a header in which key wraps dataKey.
func Format(dataKey []byte, key diskkey.Key) ([]byte, error) {
	v := values{keyslotSalt: randomBytes(32), digestSalt: randomBytes(32)}
	keyslot, err := v.wrap(dataKey, key)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(v.describe())
	if err != nil {
		return nil, err
	}
	h := binaryHeader{Version: 2, Size: metadataSize, SeqID: 1}
	copy(h.Label[:], key.ID())
	copy(h.ChecksumName[:], "sha256")
	copy(h.UUID[:], uuid.NewString())
	copy(h.Subsystem[:], "cask")
	out := make([]byte, Size)
	for i, magic := range magics {
		h.Offset = uint64(i) * metadataSize
		copy(h.Magic[:], magic)
		copy(h.Salt[:], randomBytes(len(h.Salt)))
		part := out[h.Offset:][:metadataSize]
		if _, err := binary.Encode(part, binary.BigEndian, &h); err != nil {
			return nil, err
		}
		copy(part[binarySize:], text)
		copy(part[checksumAt:], checksum(part))
	}
	copy(out[2*metadataSize:], keyslot)
	return out, nil
}

// Parse reads Size bytes. One whole copy of the metadata is enough.
func Parse(b []byte) (Header, error) {
	err := ErrNoHeader
	for i, magic := range magics {
		part := b[i*metadataSize:][:metadataSize]
		if !bytes.HasPrefix(part, []byte(magic)) {
			continue
		}
		if bytes.HasPrefix(part[checksumAt:], checksum(part)) {
			return parseMetadata(part, b[2*metadataSize:Size])
		}
		err = ErrDamaged
	}
	return Header{}, err
}

func parseMetadata(part, keyslot []byte) (Header, error) {
	var h binaryHeader
	var m metadata
	_, err := binary.Decode(part, binary.BigEndian, &h)
	if err != nil || h.Version != 2 || json.Unmarshal(bytes.TrimRight(part[binarySize:], "\x00"), &m) != nil {
		return Header{}, ErrUnknown
	}
	v := values{m.Keyslots["0"].KDF.Salt, m.Digests["0"].Salt, m.Digests["0"].Digest}
	if !reflect.DeepEqual(m, v.describe()) {
		return Header{}, ErrUnknown
	}
	return Header{KeyID: string(bytes.TrimRight(h.Label[:], "\x00")), values: v, keyslot: keyslot}, nil
}

// Unlock returns the data key. key must have the header's KeyID, so a failure is damage.
func (h Header) Unlock(key diskkey.Key) ([]byte, error) { return h.values.unwrap(h.keyslot, key) }

func checksum(part []byte) []byte {
	const field = len(binaryHeader{}.Checksum)
	h := sha256.New()
	h.Write(part[:checksumAt])
	h.Write(make([]byte, field))
	h.Write(part[checksumAt+field:])
	return h.Sum(nil)
}

// NewDataKey returns a random data key.
func NewDataKey() []byte { return randomBytes(DataKeySize) }

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // it never fails
	return b
}
