package luks

import (
	"crypto/aes"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"

	"golang.org/x/crypto/xts"

	"github.com/cask-storage/cask/internal/sys/diskkey"
)

const (
	stripes          = 4000
	stripesSize      = stripes * DataKeySize
	keyslotSector    = 512
	digestIterations = 1000 // the least that cryptsetup takes; a data key is random
)

// wrap returns the content of the keyslot, and sets the digest.
func (v *values) wrap(dataKey []byte, key diskkey.Key) (keyslot []byte, err error) {
	if v.digest, err = v.digestOf(dataKey); err != nil {
		return nil, err
	}
	split := randomBytes(stripesSize)
	subtle.XORBytes(split[stripesSize-DataKeySize:], foldStripes(split), dataKey)
	return v.transform(split, key, (*xts.Cipher).Encrypt)
}

func (v *values) unwrap(keyslot []byte, key diskkey.Key) ([]byte, error) {
	split, err := v.transform(keyslot, key, (*xts.Cipher).Decrypt)
	if err != nil {
		return nil, err
	}
	dataKey := foldStripes(split)
	subtle.XORBytes(dataKey, dataKey, split[stripesSize-DataKeySize:])
	digest, err := v.digestOf(dataKey)
	if err != nil {
		return nil, err
	}
	if subtle.ConstantTimeCompare(digest, v.digest) != 1 {
		return nil, ErrDamaged
	}
	return dataKey, nil
}

func (v *values) digestOf(dataKey []byte) ([]byte, error) {
	return pbkdf2.Key(sha256.New, string(dataKey), v.digestSalt, digestIterations, sha256.Size)
}

// transform encrypts or decrypts the stripes.
func (v *values) transform(in []byte, key diskkey.Key, how func(c *xts.Cipher, dst, src []byte, sector uint64)) ([]byte, error) {
	derived, err := pbkdf2.Key(sha256.New, key.Text(), v.keyslotSalt, diskkey.Iterations, DataKeySize)
	if err != nil {
		return nil, err
	}
	c, err := xts.NewCipher(aes.NewCipher, derived)
	if err != nil {
		return nil, err
	}
	out := make([]byte, stripesSize)
	for at := 0; at < stripesSize; at += keyslotSector {
		how(c, out[at:][:keyslotSector], in[at:][:keyslotSector], uint64(at/keyslotSector))
	}
	return out, nil
}

// foldStripes is the anti-forensic splitter of LUKS1 over all stripes but the last.
func foldStripes(split []byte) []byte {
	folded := make([]byte, DataKeySize)
	var numbered [4 + sha256.Size]byte
	for i := range stripes - 1 {
		subtle.XORBytes(folded, folded, split[i*DataKeySize:][:DataKeySize])
		for n := range uint32(DataKeySize / sha256.Size) {
			part := folded[n*sha256.Size:]
			binary.BigEndian.PutUint32(numbered[:], n)
			copy(numbered[4:], part)
			sum := sha256.Sum256(numbered[:])
			copy(part, sum[:])
		}
	}
	return folded
}
