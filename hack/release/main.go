// Command release has the parts of `make release` that need more than a shell.
//
//	release check VERSION PREFIX          fails unless these can name a release and its images
//	release krew VERSION URL ARCHIVE...   prints the manifest of the kubectl plugin for krew
//	release notes VERSION CHANGELOG       prints what is new in a release
//	release sbom IMAGE ARCH PROGRAM PACKAGES [LIBRARIES]
//
// sbom prints the contents of an image as SPDX JSON. PACKAGES describes Debian packages, as a
// file or a directory of dpkg. All of them are in the image, unless LIBRARIES is given. This is
// a Go package that links C libraries, and the image has only the packages of these. The variable
// DEBIAN is the version of Debian, by default 12.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

// commands have the number of their arguments at least.
var commands = map[string]struct {
	arguments int
	run       func(out io.Writer, args []string) error
}{
	"check": {2, func(_ io.Writer, args []string) error { return check(args[0], args[1]) }},
	"krew":  {3, krew},
	"notes": {2, notes},
	"sbom":  {4, sbom},
}

func main() {
	if len(os.Args) < 2 {
		fail(errors.New("no command"))
	}
	c, ok := commands[os.Args[1]]
	if !ok || len(os.Args)-2 < c.arguments {
		fail(fmt.Errorf("wrong command or arguments: %s", strings.Join(os.Args[1:], " ")))
	}
	if err := c.run(os.Stdout, os.Args[2:]); err != nil {
		fail(err)
	}
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "error:", err)
	os.Exit(1)
}
