package luks

import "github.com/cask-storage/cask/internal/sys/diskkey"

// values are all that differs between the JSON of two headers.
type values struct{ keyslotSalt, digestSalt, digest []byte }

type metadata struct {
	Keyslots map[string]keyslot `json:"keyslots"`
	Tokens   struct{}           `json:"tokens"`
	Segments map[string]segment `json:"segments"`
	Digests  map[string]digest  `json:"digests"`
	Config   config             `json:"config"`
}

type keyslot struct {
	Type    string   `json:"type"`
	KeySize int      `json:"key_size"`
	AF      splitter `json:"af"`
	Area    area     `json:"area"`
	KDF     kdf      `json:"kdf"`
}

type splitter struct {
	Type    string `json:"type"`
	Stripes int    `json:"stripes"`
	Hash    string `json:"hash"`
}

type area struct {
	Type       string `json:"type"`
	Offset     int    `json:"offset,string"`
	Size       int    `json:"size,string"`
	Encryption string `json:"encryption"`
	KeySize    int    `json:"key_size"`
}

type kdf struct {
	Type       string `json:"type"`
	Hash       string `json:"hash"`
	Iterations int    `json:"iterations"`
	Salt       []byte `json:"salt"`
}

type segment struct {
	Type       string `json:"type"`
	Offset     int    `json:"offset,string"`
	Size       string `json:"size"`
	IVTweak    int    `json:"iv_tweak,string"`
	Encryption string `json:"encryption"`
	SectorSize int    `json:"sector_size"`
}

type digest struct {
	kdf
	Keyslots []string `json:"keyslots"`
	Segments []string `json:"segments"`
	Digest   []byte   `json:"digest"`
}

type config struct {
	JSONSize     int `json:"json_size,string"`
	KeyslotsSize int `json:"keyslots_size,string"`
}

func (v values) describe() metadata {
	const cipher = "aes-xts-plain64"
	return metadata{
		Keyslots: map[string]keyslot{"0": {Type: "luks2", KeySize: DataKeySize,
			AF:   splitter{"luks1", stripes, "sha256"},
			Area: area{"raw", 2 * metadataSize, keyslotSize, cipher, DataKeySize},
			KDF:  kdf{"pbkdf2", "sha256", diskkey.Iterations, v.keyslotSalt}}},
		Segments: map[string]segment{"0": {Type: "crypt", Size: "dynamic", Encryption: cipher, SectorSize: 4096}},
		Digests:  map[string]digest{"0": {kdf{"pbkdf2", "sha256", digestIterations, v.digestSalt}, []string{"0"}, []string{"0"}, v.digest}},
		Config:   config{metadataSize - binarySize, Room - 2*metadataSize},
	}
}
