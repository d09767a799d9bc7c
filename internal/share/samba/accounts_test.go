package samba

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// writeSecret lays files out as the kubelet does, and swaps them as it does.
func writeSecret(t *testing.T, dir string, keys map[string]string) {
	t.Helper()
	content, err := os.MkdirTemp(dir, "..")
	must(t, err)
	for name, value := range keys {
		must(t, os.WriteFile(filepath.Join(content, name), []byte(value), 0o600))
	}
	must(t, os.Symlink(filepath.Base(content), dir+"/..new"))
	must(t, os.Rename(dir+"/..new", dir+"/..data"))
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if _, stays := keys[e.Name()]; !stays && !strings.HasPrefix(e.Name(), "..") {
			must(t, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	for name := range keys {
		_ = os.Symlink("..data/"+name, filepath.Join(dir, name)) // it may exist
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestSavedPasswords(t *testing.T) {
	const want = "A4F49C406510BDCAB6824EE7C30FD852" // of "Password", the example of NTLM's specification
	dir := t.TempDir()
	keys := map[string]string{"plain": "Password", "echo": "Password\n", "notepad": "\ufeffPassword\r\n",
		"powershell": "\xff\xfeP\x00a\x00s\x00s\x00w\x00o\x00r\x00d\x00\r\x00\n\x00", "big": "\xfe\xff\x00P\x00a\x00s\x00s\x00w\x00o\x00r\x00d"}
	writeSecret(t, dir, keys)
	found, refused := readAccounts(dir)
	for name := range keys {
		if found[name] != want {
			t.Errorf("%s has hash %q; refused: %q", name, found[name], refused)
		}
	}
}

func TestRefusedAccounts(t *testing.T) {
	for want, keys := range map[string]map[string]string{
		"at most 64":       {"a:0": "secret", "-a": "secret", ".a": "secret", "a\nb": "secret", "cask~owner": "secret", strings.Repeat("a", 65): "secret"},
		"differs only in":  {"bob": "secret", "Bob": "secret"},
		"name the key":     {"username": "bob", "password": "secret"},
		"is empty":         {"a": "", "b": "\ufeff\r\n"},
		"more than 256":    {"a": strings.Repeat("x", 257), "b": "x" + strings.Repeat("\n", 1<<20)},
		"save it as UTF-8": {"a": "secret\xe4"},
		"several lines":    {"a": "secret\nsecret", "b": "secret\x00"},
	} {
		dir, bad := t.TempDir(), len(keys)
		keys["alice"] = strings.Repeat("🔑", maxPassword)
		writeSecret(t, dir, keys)
		found, refused := readAccounts(dir)
		text := strings.Join(refused, "\n")
		if len(found) != 1 || found["alice"] == "" || strings.Count(text, want) != bad || strings.Contains(text, "secret") {
			t.Errorf("%s: found %v, and refused:\n%s", want, found, text)
		}
	}
}

func TestTooManyAccounts(t *testing.T) {
	dir := t.TempDir()
	for i := range maxAccounts + 2 {
		must(t, os.WriteFile(fmt.Sprintf("%s/u%04d", dir, i), []byte("x"), 0o600))
	}
	if found, refused := readAccounts(dir); len(found) != maxAccounts || len(refused) != 1 || !strings.Contains(refused[0], `2 keys from "u1000"`) {
		t.Errorf("%d accounts; refused: %q", len(found), refused)
	}
}

func TestBadOwner(t *testing.T) {
	for _, text := range []string{"", "1000", "alice:users", "-1:0", "0:4294967295", "4294967296:0", "1:2:3"} {
		if err := Run(t.Context(), Options{Owner: text}); err == nil || !strings.Contains(err.Error(), "UID:GID") {
			t.Errorf("%q: %v", text, err)
		}
	}
}
