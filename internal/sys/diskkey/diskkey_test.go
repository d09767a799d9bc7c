package diskkey

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	first  = "0123456789abcdefghijklmnopqrstuv"
	second = "the second key, which has spaces in it"
)

func utf16(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"
}

// The ID is in headers, so it is frozen. Python's hashlib.pbkdf2_hmac gave this one.
func TestParseKeyAsPeopleSaveIt(t *testing.T) {
	for _, saved := range []string{first, first + "\n", first + "\r\n", "\uFEFF" + first, " " + first + " \n\n", utf16(first + "\r\n")} {
		k, err := ParseKey([]byte(saved))
		if err != nil || k.Text() != first || k.ID() != "d8cfce62f20e3b3d" {
			t.Errorf("%q: %q with the ID %s, %v", saved, k.Text(), k.ID(), err)
		}
		if printed := fmt.Sprintf("%v %+v %s", k, Ring{k}, &k); strings.Contains(printed, first) {
			t.Errorf("the key is printed: %s", printed)
		}
	}
}

func TestParse(t *testing.T) {
	many := map[string]string{"key": first}
	for i := range MaxPrevious + 1 {
		many[fmt.Sprint("previous-", i)] = second
	}
	for _, c := range []struct {
		entries map[string]string
		want    string // keys, or a part of the error
	}{
		{map[string]string{"key": first, "note": "x"}, first},
		{map[string]string{"previous": first, "key": second}, second + "|" + first},
		{map[string]string{"previous": first, "Key": second}, `no entry "key"`},
		{map[string]string{"key": first[1:]}, "openssl rand"},
		{map[string]string{"key": strings.Repeat("x", MaxLength+1)}, "openssl rand"},
		{map[string]string{"key": first + "\n" + second}, "one line"},
		{map[string]string{"key": first + "\x80"}, "ASCII"},
		{map[string]string{"key": first, "previous": ""}, `entry "previous"`},
		{many, "more than 8"},
	} {
		dir := t.TempDir()
		for name, text := range c.entries {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		ring, err := Load(dir)
		var texts []string
		for _, k := range ring {
			texts = append(texts, k.Text())
		}
		refused := err != nil && strings.Contains(err.Error(), c.want) && !strings.Contains(err.Error(), first[1:])
		if !refused && strings.Join(texts, "|") != c.want {
			t.Errorf("%q: %q, %v; want %q", c.entries, texts, err, c.want)
		}
	}
}

func TestLoadFile(t *testing.T) {
	path, text := filepath.Join(t.TempDir(), "my.key"), Generate()
	if _, err := Load(path); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("a missing file: %v", err)
	}
	if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if ring, err := Load(path); err != nil || len(ring) != 1 || ring[0].Text() != text {
		t.Errorf("%v, %v", ring, err)
	}
	if _, err := Load("/dev/zero"); err == nil {
		t.Error("an endless file is a key")
	}
}
