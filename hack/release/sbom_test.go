package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/spdx/tools-golang/json"
	"github.com/spdx/tools-golang/spdxlib"
)

const status = `Package: zfs-linux
Version: 2.4.5
Architecture: source

Package: libjemalloc-dev
Source: jemalloc
Description: headers
 in two lines
Version: 5.3.0-1
Architecture: amd64

Package: liblz4-dev
Version: 1.9.4-1
Architecture: amd64

Package: libssl-dev
Version: 3.0.20-1~deb12u2
Architecture: amd64

Package: libtirpc-dev
Version: 1.3.3+ds-1
Architecture: amd64

Package: zlib1g-dev
Version: 1:1.2.13.dfsg-1
Architecture: amd64

Package: libc6-dev
Version: 2.36-9
Architecture: amd64

Package: bash
Version: 5.2
Architecture: amd64
`

// TestContents reads a program, this one, and every library that the engine links now.
func TestContents(t *testing.T) {
	t.Setenv("SOURCE_DATE_EPOCH", "1700000000")
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	packages := filepath.Join(t.TempDir(), "status")
	if err := os.WriteFile(packages, []byte(status), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		libraries []string
		bash      bool
	}{{nil, true}, {[]string{"../../pkg/store/dmu"}, false}} {
		var out bytes.Buffer
		if err := sbom(&out, append([]string{"cask-replica", "amd64", program, packages}, tc.libraries...)); err != nil {
			t.Fatal(err)
		}
		doc, err := json.Read(&out)
		if err != nil {
			t.Fatal(err)
		}
		if err := spdxlib.ValidateDocument(doc); err != nil {
			t.Error(err)
		}
		versions := map[string]string{}
		for _, p := range doc.Packages {
			versions[p.PackageName] = p.PackageVersion
		}
		for _, name := range []string{"github.com/spdx/tools-golang", "libjemalloc-dev", "liblz4-dev", "libssl-dev", "libtirpc-dev", "zfs-linux", "zlib1g-dev"} {
			if versions[name] == "" {
				t.Errorf("%s is missing: %v", name, versions)
			}
		}
		if _, ok := versions["bash"]; ok != tc.bash {
			t.Errorf("bash is listed: %v", ok)
		}
	}
}

func TestMissingPackage(t *testing.T) {
	if _, err := linked("../../pkg/store/dmu", "amd64", nil); err == nil {
		t.Error("packages that are not there are accepted")
	}
}
