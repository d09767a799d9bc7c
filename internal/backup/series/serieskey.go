package series

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"filippo.io/age"
)

// seriesKey is the random key of one series. It opens the index, but not the data.
type seriesKey struct {
	identity *age.X25519Identity
	signer   ed25519.PrivateKey // of manifests
	mac      []byte             // of packs
}

func newSeriesKey(identity *age.X25519Identity) seriesKey {
	secret := []byte(identity.String())
	return seriesKey{identity, ed25519.NewKeyFromSeed(deriveKey(secret, "manifests")), deriveKey(secret, "packs")}
}

func deriveKey(secret []byte, purpose string) []byte {
	key, err := hkdf.Key(sha256.New, secret, nil, "cask-backup "+purpose, 32)
	if err != nil {
		panic(err) // only for other lengths
	}
	return key
}

func (k seriesKey) public() ed25519.PublicKey { return k.signer.Public().(ed25519.PublicKey) }

// keyFileHeader begins the plaintext of a wrapped key, which is a key file for the age program.
func keyFileHeader(series string) string { return "# series " + series + "\n" }

func (k seriesKey) file(series string) []byte {
	return []byte(keyFileHeader(series) + k.identity.String() + "\n")
}

func parseKeyFile(file []byte, series string) (seriesKey, bool) {
	text, ok := strings.CutPrefix(string(file), keyFileHeader(series))
	identity, err := age.ParseX25519Identity(strings.TrimSpace(text))
	if !ok || err != nil {
		return seriesKey{}, false
	}
	return newSeriesKey(identity), true
}

func (k Keys) clusterCipher() cipher.AEAD {
	b, err1 := aes.NewCipher(deriveKey(k.cluster, "cluster"))
	aead, err2 := cipher.NewGCMWithRandomNonce(b)
	if err := errors.Join(err1, err2); err != nil {
		panic(err) // only for other lengths
	}
	return aead
}

// unwrapForCluster returns nil if the manifest has nothing for this cluster.
func (k Keys) unwrapForCluster(m *manifest) []byte {
	for _, wrapped := range m.ForClusters {
		if k.cluster == nil {
			break
		}
		if file, err := k.clusterCipher().Open(nil, nil, wrapped, nil); err == nil {
			return file
		}
	}
	return nil
}

// unwrapPrivate returns nil if no private key fits.
func (k Keys) unwrapPrivate(wrapped []byte) []byte {
	r, err := age.Decrypt(bytes.NewReader(wrapped), k.identities...)
	if err != nil {
		return nil
	}
	file, err := io.ReadAll(io.LimitReader(r, 1<<10))
	if err != nil {
		return nil
	}
	return file
}

// unwrap finds the key that has signed a manifest.
func (k Keys) unwrap(m *manifest, signedBy ed25519.PublicKey) (seriesKey, bool) {
	file := k.unwrapForCluster(m)
	for _, wrapped := range m.ForRecipients {
		if file == nil {
			file = k.unwrapPrivate(wrapped)
		}
	}
	key, ok := parseKeyFile(file, m.Series)
	return key, ok && key.public().Equal(signedBy)
}

// wrapForCluster lets this cluster open the series later without a private key.
func (k Keys) wrapForCluster(m *manifest, key seriesKey) {
	if k.cluster != nil && k.unwrapForCluster(m) == nil {
		m.ForClusters = append(m.ForClusters, k.clusterCipher().Seal(nil, nil, key.file(m.Series), nil))
		m.ForClusters = m.ForClusters[max(0, len(m.ForClusters)-maxClusters):]
	}
}

// wrapForRecipients lets the recipients open the series, and forgets those that no point has any more.
func (k Keys) wrapForRecipients(m *manifest, key seriesKey) error {
	points := m.pointsAndDraft()
	maps.DeleteFunc(m.ForRecipients, func(fingerprint string, _ []byte) bool {
		return fingerprint != k.fingerprint && !slices.ContainsFunc(points, func(p *pointRecord) bool { return p.Recipients == fingerprint })
	})
	if m.ForRecipients[k.fingerprint] != nil {
		return nil
	}
	var wrapped bytes.Buffer
	w, err := age.Encrypt(&wrapped, k.recipients...)
	if err != nil {
		return err
	}
	_, err = w.Write(key.file(m.Series))
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	if m.ForRecipients == nil {
		m.ForRecipients = map[string][]byte{}
	}
	m.ForRecipients[k.fingerprint] = wrapped.Bytes()
	return nil
}
