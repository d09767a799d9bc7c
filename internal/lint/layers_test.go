package lint

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// layers lists the directories of the product from top to bottom. A package imports only
// from its own layer and from those below. Tests may import from any layer.
var layers = [][]string{
	{"cmd"},
	{"internal/app"},
	{"controllers", "csi", "authority"},
	{"internal/pool", "internal/snapshotio", "internal/backup", "internal/share"},
	{"internal/rules"},
	{"pkg", "api"},
	{"internal/sys"},
}

// layerOf returns the index of a package's layer, or -1 if it has none.
func layerOf(pkg string) int {
	return slices.IndexFunc(layers, func(dirs []string) bool { return under(pkg, dirs...) })
}

// programOf returns the directory in internal/app that a package is part of, or "".
func programOf(pkg string) string {
	rest, ok := strings.CutPrefix(pkg, module+"/internal/app/")
	if !ok {
		return ""
	}
	program, _, _ := strings.Cut(rest, "/")
	return program
}

func layerRules() []importRule {
	return []importRule{
		{
			name:  "imports run down the layers",
			why:   "a layer can be read and tested without those above it",
			of:    func(s *source) bool { return !s.test && layerOf(s.pkg) >= 0 },
			wrong: func(s *source, to string) bool { return layerOf(to) >= 0 && layerOf(to) < layerOf(s.pkg) },
		},
		{
			name:  "programs do not import each other",
			why:   "what two programs share belongs in a lower layer",
			of:    func(s *source) bool { return !s.test && programOf(s.pkg) != "" },
			wrong: func(s *source, to string) bool { return programOf(to) != "" && programOf(to) != programOf(s.pkg) },
		},
		{
			name: "rules have no client",
			why:  "they are pure functions of objects, so the operator, the driver and the plugin reach the same result",
			of:   func(s *source) bool { return !s.test && under(s.pkg, "internal/rules") },
			wrong: func(_ *source, to string) bool {
				return strings.HasPrefix(to, "k8s.io/client-go") || strings.HasPrefix(to, "sigs.k8s.io/") ||
					slices.Contains([]string{"context", "net", "net/http", "os", "sync"}, to)
			},
		},
		{
			name: "pools, snapshot I/O, backups and shares have no client",
			why:  "they work on disks and connections, and are tested without an API server",
			of: func(s *source) bool {
				return !s.test && under(s.pkg, "internal/pool", "internal/snapshotio", "internal/backup", "internal/share")
			},
			wrong: func(_ *source, to string) bool {
				return kubernetes(to) && !strings.HasPrefix(to, "k8s.io/apimachinery/")
			},
		},
	}
}

func TestEachInternalPackageHasALayer(t *testing.T) {
	for _, s := range sources(t, func(s *source) bool { return under(s.pkg, "internal") && !under(s.pkg, "internal/lint") }) {
		if layerOf(s.pkg) < 0 {
			t.Errorf("%s: is in no layer; move it into one of %v", s.path, layers)
		}
	}
}

func TestRulesHaveNoClock(t *testing.T) {
	clock := []string{"Now", "Since", "Until", "After", "AfterFunc", "Sleep", "Tick", "NewTimer", "NewTicker"}
	for _, s := range sources(t, func(s *source) bool { return !s.test && under(s.pkg, "internal/rules") }) {
		for n := range ast.Preorder(s.ast) {
			call, ok := n.(*ast.SelectorExpr)
			if !ok {
				continue
			}
			if pkg, ok := call.X.(*ast.Ident); ok && (pkg.Name == "time" || pkg.Name == "metav1") && slices.Contains(clock, call.Sel.Name) {
				t.Errorf("%s: reads the clock; take the time as a parameter", s.at(call))
			}
		}
	}
}
