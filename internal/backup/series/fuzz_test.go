package series

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func FuzzManifest(f *testing.F) {
	paths, _ := filepath.Glob("testdata/v1/vol/manifests/*")
	for _, path := range paths {
		stored, err := os.ReadFile(path)
		if err != nil {
			f.Fatal(err)
		}
		_, body, _ := bytes.Cut(stored, []byte("\n"))
		text, err := manifestDecoder().DecodeAll(body, nil)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(stored)
		f.Add(text)
	}
	f.Add([]byte(`{"members":["a"],"blocks":[[0,5]]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _, _ = openManifest(data)
		_, _ = decodeResendPage(data)
		m, err := unmarshalManifest(data)
		if err != nil {
			return
		}
		m.lineages()
		Keys{cluster: make([]byte, clusterKeySize)}.unwrap(m, nil)
		text, err := m.marshal()
		if err != nil { // a time zone that JSON can read, but not write
			return
		}
		if again, err := unmarshalManifest(text); err != nil || again.countMembers() != m.countMembers() {
			t.Fatalf("%s: %v", text, err)
		}
	})
}

func FuzzParseKeys(f *testing.F) {
	private, public := newKeyPair(f)
	f.Add(public, private, "00")
	f.Fuzz(func(t *testing.T, public, private, cluster string) {
		keys, err := ParseKeys(KeyText{[]string{public}, private, cluster})
		if err == nil && keys.CanRead() && !keys.CanWrite() {
			t.Error("a private key gave no recipient")
		}
	})
}

func TestManifestsAreBounded(t *testing.T) {
	for name, text := range map[string][]byte{
		"too many values": []byte(`{"version":1,"points":[` + string(bytes.Repeat([]byte("{},"), maxManifestCommas+1)) + `{}]}`),
		"too long":        append([]byte(`{"version":1}`), bytes.Repeat([]byte(" "), maxManifestSize)...),
		"no index":        []byte(`{"version":1,"number":1,"points":[{"name":"p","number":1,"members":[{"size":1}]}]}`),
		"no description":  []byte(`{"version":1,"draft":{"members":[{"claim":1}]}}`),
		"high floor":      []byte(`{"version":1,"floor":5}`),
		"escape":          []byte(`{"version":1,"owner":{"id":"\u001b"}}`),
	} {
		private, _ := newKeyPair(t)
		key, _ := parseKeyFile([]byte(keyFileHeader("s")+private), "s")
		if _, _, err := openManifest(sealManifest(text, key.signer)); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}
