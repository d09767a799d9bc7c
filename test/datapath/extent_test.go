//go:build caskzfs

package datapath

import (
	"flag"
	"os"
	"path/filepath"
	"strings"

	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/internal/sys/diskkey/diskkeytest"
)

var extentsFlag = flag.String("extents", "", "plain, encrypted, deduplicated, or the last two with a comma; by default the seed decides")

// extentKind is the same for all replicas of a run.
type extentKind struct{ Encrypted, Deduplicated bool }

func (r *run) chooseExtentKind() extentKind {
	if *extentsFlag == "" {
		return extentKind{Encrypted: r.seed%5 == 0, Deduplicated: r.seed%11 == 7}
	}
	kind := extentKind{Encrypted: strings.Contains(*extentsFlag, "encrypted"), Deduplicated: strings.Contains(*extentsFlag, "deduplicated")}
	if kind == (extentKind{}) && *extentsFlag != "plain" {
		r.t.Fatalf("-extents %s is not known", *extentsFlag)
	}
	return kind
}

func diskKeys() diskkey.Ring { return diskkeytest.Ring("a") }

// decryptExtent returns the extent of a stopped replica, or a decrypted copy that replaces the last one.
func (p *replicaProcess) decryptExtent() string {
	if !p.config.Encrypted {
		return p.extentPath()
	}
	plain := filepath.Join(p.config.Dir+"-decrypted", "extent")
	p.must(os.MkdirAll(filepath.Dir(plain), 0o700))
	diskkeytest.Decrypt(p.t, p.extentPath(), plain, diskKeys()[0])
	return plain
}
