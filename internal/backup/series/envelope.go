package series

import (
	"bytes"
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// A stored manifest is one line, "cask-backup PUBLIC-KEY SIGNATURE", and then JSON in a zstd frame.
// That and the field "version" are the same in all versions of the format.
const (
	envelopeMagic = "cask-backup"

	maxManifestSize = 16 << 20 // before and after compression
	// maxManifestCommas bounds the number of values, and so the memory that decoding takes.
	maxManifestCommas = 1 << 19
)

// The options are constants, so there is no error. Neither starts a goroutine.
var (
	manifestEncoder = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
		return e
	})
	manifestDecoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxManifestSize))
		return d
	})
)

// marshal returns the JSON, with each description stored once.
func (m *manifest) marshal() ([]byte, error) {
	c := m.clone()
	if c.Descriptions = nil; c.Draft != nil {
		c.Draft = new(*c.Draft)
	}
	positions := map[string]int{"": 0}
	place := func(text json.RawMessage) int {
		if _, ok := positions[string(text)]; !ok {
			c.Descriptions = append(c.Descriptions, text)
			positions[string(text)] = len(c.Descriptions)
		}
		return positions[string(text)]
	}
	for _, p := range c.pointsAndDraft() {
		p.Members = slices.Clone(p.Members)
		for i := range p.Members {
			member := &p.Members[i]
			member.ClaimAt, member.SpecAt = place(member.claim), place(member.spec)
		}
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // it would make descriptions longer than their limit
	err := encoder.Encode(c)
	return text.Bytes(), err
}

// hasRoom reports whether a quarter of the limits is left, so that points can still be deleted and verified.
func (m *manifest) hasRoom() (bool, error) {
	if len(m.Points) > MaxPoints || m.countMembers() > maxAllMembers {
		return false, nil
	}
	text, err := m.marshal()
	return len(text) <= maxManifestSize/4*3 && bytes.Count(text, []byte(",")) <= maxManifestCommas/4*3, err
}

func unmarshalManifest(text []byte) (*manifest, error) {
	var probe struct {
		Version int `json:"version"`
	}
	if err := json.Unmarshal(text, &probe); err != nil {
		return nil, err
	}
	if probe.Version > formatVersion {
		return nil, fmt.Errorf("%w: its format has version %d, and this release knows %d: upgrade Cask", ErrVersion, probe.Version, formatVersion)
	}
	if probe.Version < 1 || bytes.Count(text, []byte(",")) > maxManifestCommas {
		return nil, errors.New("it has no version, or too many values")
	}
	m := &manifest{}
	if err := json.Unmarshal(text, m); err != nil {
		return nil, err
	}
	descriptions := append([]json.RawMessage{nil}, m.Descriptions...)
	for _, p := range m.pointsAndDraft() {
		for i := range p.Members {
			member := &p.Members[i]
			if min(member.ClaimAt, member.SpecAt) < 0 || max(member.ClaimAt, member.SpecAt) >= len(descriptions) {
				return nil, errors.New("a member refers to a description that it lacks")
			}
			member.claim, member.spec = descriptions[member.ClaimAt], descriptions[member.SpecAt]
		}
	}
	m.Descriptions = nil
	return m, m.check()
}

func sealManifest(text []byte, signer ed25519.PrivateKey) []byte {
	body := manifestEncoder().EncodeAll(text, nil)
	return append(fmt.Appendf(nil, "%s %x %x\n", envelopeMagic, signer.Public(), ed25519.Sign(signer, body)), body...)
}

// openManifest checks the signature with the key that the manifest names itself. The caller decides whether to trust that.
func openManifest(data []byte) (*manifest, ed25519.PublicKey, error) {
	line, body, _ := bytes.Cut(data, []byte("\n"))
	fields := strings.Split(string(line[:min(len(line), 256)]), " ")
	if len(fields) != 3 || fields[0] != envelopeMagic {
		return nil, nil, errors.New("it is not a manifest")
	}
	public, err1 := hex.DecodeString(fields[1])
	signature, err2 := hex.DecodeString(fields[2])
	if err1 != nil || err2 != nil || len(public) != ed25519.PublicKeySize || !ed25519.Verify(public, body, signature) {
		return nil, nil, errors.New("its signature is wrong")
	}
	text, err := manifestDecoder().DecodeAll(body, nil)
	if err != nil {
		return nil, nil, err
	}
	m, err := unmarshalManifest(text)
	return m, public, err
}
