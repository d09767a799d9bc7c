package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"go/build"
	"io"
	"net/textproto"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/spdx/tools-golang/spdx/v2/common"
)

// library is the Debian package that a C library is from.
type library struct{ name, license string }

var (
	zfs   = library{"zfs-linux", "CDDL-1.0"}
	glibc = library{"libc6-dev", "LGPL-2.1-or-later"}
)

// libraries are by the name that the linker knows them by.
var libraries = map[string]library{
	"cask-zpool": zfs,
	"crypto":     {"libssl-dev", "Apache-2.0"},
	"jemalloc":   {"libjemalloc-dev", "BSD-2-Clause"},
	"lz4":        {"liblz4-dev", "BSD-2-Clause"},
	"tirpc":      {"libtirpc-dev", "BSD-3-Clause"},
	"z":          {"zlib1g-dev", "Zlib"},
	"dl":         glibc, "rt": glibc, "m": glibc, "pthread": glibc,
}

// linked are the packages of the C libraries that a Go package links.
func linked(dir, arch string, debian []part) ([]part, error) {
	context := build.Default
	context.GOARCH, context.CgoEnabled, context.BuildTags = arch, true, []string{"caskzfs"}
	p, err := context.ImportDir(dir, 0)
	if err != nil {
		return nil, err
	}
	found := map[string]part{}
	for _, flag := range p.CgoLDFLAGS {
		name, ok := strings.CutPrefix(flag, "-l")
		if !ok {
			continue
		}
		from, ok := libraries[name]
		if !ok {
			return nil, fmt.Errorf("%s links lib%s, whose package and license are unknown", dir, name)
		}
		for _, p := range debian {
			if p.name == from.name && (strings.Contains(p.url, "arch="+arch) || strings.Contains(p.url, "arch=source")) {
				p.license, p.relation = from.license, common.TypeRelationshipStaticLink
				found[p.name] = p
			}
		}
		if _, ok := found[from.name]; !ok {
			return nil, fmt.Errorf("package %s is not there for %s", from.name, arch)
		}
	}
	var parts []part
	for _, p := range found {
		parts = append(parts, p)
	}
	return parts, nil
}

// packages reads what dpkg knows: one file, or a directory with a file for each package.
func packages(path string) ([]part, error) {
	files, err := filepath.Glob(filepath.Join(path, "*"))
	if err != nil {
		return nil, err
	}
	if len(files) == 0 {
		files = []string{path}
	}
	var parts []part
	for _, name := range files {
		more, err := packagesIn(name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		parts = append(parts, more...)
	}
	return parts, nil
}

func packagesIn(name string) ([]part, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var parts []part
	for in := textproto.NewReader(bufio.NewReader(file)); ; {
		fields, err := in.ReadMIMEHeader()
		if name := fields.Get("Package"); name != "" {
			source, _, _ := strings.Cut(fields.Get("Source"), " ")
			version, arch := fields.Get("Version"), fields.Get("Architecture")
			address := "pkg:deb/debian/" + name + "@" + url.QueryEscape(version) + "?arch=" + arch
			if arch != "source" { // the authors' archive is the same in every release of Debian
				address += "&distro=debian-" + cmp.Or(os.Getenv("DEBIAN"), "12")
			}
			parts = append(parts, part{name: name, version: version, source: "Debian's source package " + cmp.Or(source, name), url: address})
		}
		if errors.Is(err, io.EOF) {
			return parts, nil
		}
		if err != nil {
			return nil, err
		}
	}
}
