package series

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"filippo.io/age"
)

const (
	maxKeys        = 16 // recipients, and private keys
	maxKeyText     = 64 << 10
	clusterKeySize = 32
)

// KeyText has keys as people paste them. Each field may be empty. Comments, blank lines, CRLF, quotes, commas and
// the wrong letter case do no harm.
type KeyText struct {
	// Recipients are the public keys to which data is encrypted (age1…). If there are none, those of Private are used.
	// After any change of this set, the next point of a series is a full backup.
	Recipients []string
	// Private has private keys (AGE-SECRET-KEY-1…), as age-keygen writes them. Reading data needs one.
	Private string
	// Cluster is the cluster's own secret: 32 random bytes in hexadecimal. It opens the index and signs the manifests
	// of each series that the cluster has changed before. It does not open data. A private key can stand in for it.
	Cluster string
}

// Keys are parsed keys. The zero value has none, which is enough for [Series.State].
type Keys struct {
	recipients  []age.Recipient
	fingerprint string // of the recipients
	identities  []age.Identity
	cluster     []byte
}

// CanWrite reports whether there are recipients, and a key that opens the series later.
func (k Keys) CanWrite() bool {
	return len(k.recipients) > 0 && (k.cluster != nil || k.CanRead())
}

// CanRead reports whether there is a private key.
func (k Keys) CanRead() bool { return len(k.identities) > 0 }

// String keeps the keys out of logs.
func (k Keys) String() string {
	return fmt.Sprintf("%d recipients and %d private keys", len(k.recipients), len(k.identities))
}

// ParseKeys checks keys. Its errors are of class [ErrInvalid], and never contain a key.
func ParseKeys(text KeyText) (Keys, error) {
	var k Keys
	public := strings.Join(text.Recipients, "\n")
	if max(len(public), len(text.Private), len(text.Cluster)) > maxKeyText {
		return Keys{}, fmt.Errorf("%w: the keys are longer than %d KiB: give only the keys of age", ErrInvalid, maxKeyText>>10)
	}
	own, err := k.parsePrivate(text.Private)
	if err != nil {
		return Keys{}, err
	}
	words := splitKeys(strings.ReplaceAll(public, "Public key:", ""))
	if len(words) == 0 && strings.TrimSpace(public) != "" {
		return Keys{}, fmt.Errorf("%w: the recipients have only comments: give the public key, which begins with age1", ErrInvalid)
	}
	if len(words) == 0 {
		words = own
	}
	if err := k.parseRecipients(words); err != nil {
		return Keys{}, err
	}
	if cluster := strings.TrimSpace(text.Cluster); cluster != "" {
		if k.cluster, err = hex.DecodeString(cluster); err != nil || len(k.cluster) != clusterKeySize {
			return Keys{}, fmt.Errorf("%w: the cluster's key must be %d hexadecimal digits", ErrInvalid, 2*clusterKeySize)
		}
	}
	return k, nil
}

// splitKeys returns the words of a text without its comments.
func splitKeys(text string) (words []string) {
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		line, _, _ = strings.Cut(line, "#")
		words = append(words, strings.FieldsFunc(line, func(r rune) bool {
			return unicode.IsSpace(r) || strings.ContainsRune(",\"'\ufeff", r)
		})...)
	}
	return words
}

// parsePrivate also returns the recipients of the keys.
func (k *Keys) parsePrivate(text string) (recipients []string, err error) {
	words := splitKeys(text)
	if len(words) == 0 && strings.TrimSpace(text) != "" {
		return nil, fmt.Errorf("%w: the private key has only comments: give the line that begins with AGE-SECRET-KEY-", ErrInvalid)
	}
	for i, word := range words {
		word = strings.ToUpper(word)
		if key, err := age.ParseX25519Identity(word); err == nil {
			k.identities, recipients = append(k.identities, key), append(recipients, key.Recipient().String())
		} else if key, err := age.ParseHybridIdentity(word); err == nil {
			k.identities, recipients = append(k.identities, key), append(recipients, key.Recipient().String())
		} else if strings.HasPrefix(word, "AGE1") {
			return nil, fmt.Errorf("%w: private key %d is a public key: give the line that begins with AGE-SECRET-KEY-", ErrInvalid, i+1)
		} else {
			return nil, fmt.Errorf("%w: private key %d is incomplete or not a key of age: give the file that age-keygen wrote, without a passphrase", ErrInvalid, i+1)
		}
	}
	if len(words) > maxKeys {
		return nil, fmt.Errorf("%w: %d private keys: the limit is %d", ErrInvalid, len(words), maxKeys)
	}
	return recipients, nil
}

func (k *Keys) parseRecipients(words []string) error {
	var names []string
	hybrid := 0
	for i, word := range words {
		word = strings.ToLower(word)
		if slices.Contains(names, word) {
			continue
		}
		names = append(names, word)
		if key, err := age.ParseX25519Recipient(word); err == nil {
			k.recipients = append(k.recipients, key)
		} else if key, err := age.ParseHybridRecipient(word); err == nil {
			k.recipients = append(k.recipients, key)
			hybrid++
		} else if strings.HasPrefix(word, "age-secret-key-") {
			return fmt.Errorf("%w: recipient %d is a private key: replace it, and give the public key that age-keygen -y prints", ErrInvalid, i+1)
		} else {
			return fmt.Errorf("%w: recipient %d is incomplete or not a public key of age: give the line that age-keygen -y prints, which begins with age1", ErrInvalid, i+1)
		}
		if len(names) > maxKeys {
			return fmt.Errorf("%w: more than %d recipients", ErrInvalid, maxKeys)
		}
	}
	if hybrid != 0 && hybrid != len(names) {
		return fmt.Errorf("%w: age cannot mix post-quantum recipients (age1pq1…) with others: use one kind", ErrInvalid)
	}
	slices.Sort(names)
	sum := sha256.Sum256([]byte(strings.Join(names, "\n")))
	k.fingerprint = hex.EncodeToString(sum[:8])
	return nil
}
