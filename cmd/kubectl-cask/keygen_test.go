package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
)

func TestKeygen(t *testing.T) {
	file, printed := filepath.Join(t.TempDir(), "key.txt"), new(bytes.Buffer)
	run := func() error {
		cmd := keygenCommand(nil)
		cmd.SetArgs([]string{file})
		cmd.SetOut(printed)
		cmd.SetErr(io.Discard)
		return cmd.Execute()
	}
	if err := run(); err != nil {
		t.Fatal(err)
	}
	public := strings.TrimSpace(printed.String())
	if err := run(); err == nil || !strings.Contains(err.Error(), "choose another name") {
		t.Errorf("a second run: %v", err)
	}
	text, _ := os.ReadFile(file)
	keys, err := age.ParseIdentities(bytes.NewReader(text))
	if err != nil || keys[0].(*age.X25519Identity).Recipient().String() != public {
		t.Errorf("the file does not have the private key of %q: %v", public, err)
	}
}
