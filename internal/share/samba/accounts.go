package samba

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/crypto/md4" //nolint:staticcheck // NTLM prescribes it
)

const (
	maxAccounts      = 1000
	maxPassword      = 256 // characters, as in Windows
	maxPasswordBytes = 4 * (maxPassword + 3)
)

var validName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]{0,63}$`)

// accounts maps the name of a user to the NT hash of its password.
type accounts map[string]string

// includes reports whether each login that old allowed is still allowed.
func (a accounts) includes(old accounts) bool {
	for name, hash := range old {
		if a[name] != hash {
			return false
		}
	}
	return true
}

// readAccounts reads a mounted Secret, and says why each other key is refused. It reads until two
// results agree: while the kubelet swaps the content, a file can seem to be missing.
func readAccounts(dir string) (accounts, []string) {
	found, refused := readAccountsOnce(dir)
	for range 3 {
		last := found
		if found, refused = readAccountsOnce(dir); maps.Equal(found, last) {
			break
		}
	}
	return found, refused
}

func readAccountsOnce(dir string) (found accounts, refused []string) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, []string{err.Error()}
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), "..") }) // the kubelet's
	spellings := map[string]int{}
	for _, e := range entries {
		spellings[strings.ToLower(e.Name())]++
	}
	found = accounts{}
	for i, e := range entries {
		if len(found) == maxAccounts {
			return found, append(refused, fmt.Sprintf("%d keys from %.80q on: a share has at most %d accounts", len(entries)-i, e.Name(), maxAccounts))
		}
		password, err := "", checkName(e.Name(), spellings)
		if err == nil {
			password, err = readPassword(filepath.Join(dir, e.Name()))
		}
		if err != nil {
			refused = append(refused, fmt.Sprintf("key %.80q: %v", e.Name(), err))
			continue
		}
		found[e.Name()] = ntHash(password)
	}
	return found, refused
}

// checkName gets the number of keys for each name in lower case.
func checkName(name string, spellings map[string]int) error {
	lower := strings.ToLower(name)
	isPair := spellings["username"] > 0 && spellings["password"] > 0
	switch {
	case !validName.MatchString(name):
		return errors.New("a user name has at most 64 letters, digits, '_', '.' and '-', and does not begin with '.' or '-'")
	case spellings[lower] > 1:
		return errors.New("another key differs only in case, which SMB ignores; remove one")
	case isPair && (lower == "username" || lower == "password"): // a user's name would become a password
		return errors.New("make the user's name the key, and the password its value")
	}
	return nil
}

func readPassword(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	raw, err := io.ReadAll(io.LimitReader(file, maxPasswordBytes+1))
	if err != nil {
		return "", err
	}
	password := strings.TrimRight(strings.TrimPrefix(decodeText(raw), "\ufeff"), "\r\n")
	switch {
	case len(raw) > maxPasswordBytes || utf8.RuneCountInString(password) > maxPassword:
		return "", fmt.Errorf("the password has more than %d characters", maxPassword)
	case password == "":
		return "", errors.New("the password is empty")
	case strings.ContainsRune(password, utf8.RuneError):
		return "", errors.New("the password is not text; save it as UTF-8")
	case strings.ContainsFunc(password, unicode.IsControl):
		return "", errors.New("the password has several lines, or a control character")
	}
	return password, nil
}

// decodeText also reads UTF-16 with a byte order mark, which Windows PowerShell writes by default.
func decodeText(raw []byte) string {
	var order binary.ByteOrder
	switch {
	case len(raw)%2 != 0:
		return string(raw)
	case bytes.HasPrefix(raw, []byte{0xff, 0xfe}):
		order = binary.LittleEndian
	case bytes.HasPrefix(raw, []byte{0xfe, 0xff}):
		order = binary.BigEndian
	default:
		return string(raw)
	}
	var units []uint16
	for pair := range slices.Chunk(raw, 2) {
		units = append(units, order.Uint16(pair))
	}
	return string(utf16.Decode(units))
}

func ntHash(password string) string {
	hash := md4.New()
	_ = binary.Write(hash, binary.LittleEndian, utf16.Encode([]rune(password))) // a hash does not fail
	return fmt.Sprintf("%X", hash.Sum(nil))
}
