package lint

import (
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// explained is what `kubectl cask explain` says, as a page shows it.
var explained = regexp.MustCompile("(?s)\n```\n(?:\\$ [^\n]*\n)?(Volume pvc-1: .*?)\n```")

// TestExplainExamples: the pages show what `kubectl cask explain` says today.
func TestExplainExamples(t *testing.T) {
	golden := read(t, "../app/plugin/explain/testdata/*.txt")
	pages := read(t, "../../docs/*.md")
	examples := 0
	for _, page := range pages {
		for _, m := range explained.FindAllStringSubmatch(page, -1) {
			examples++
			if !slices.ContainsFunc(golden, func(g string) bool { return strings.HasPrefix(g, m[1]) }) {
				t.Errorf("no file of internal/app/plugin/explain/testdata begins like this example; copy one again:\n%s", m[1])
			}
		}
	}
	if examples == 0 {
		t.Error("no page has an example")
	}
}

func read(t *testing.T, pattern string) []string {
	t.Helper()
	names, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	var texts []string
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(text))
	}
	return texts
}

// messageTable is a table whose first column quotes messages.
var messageTable = regexp.MustCompile("(?m)^\\| (?:The event contains|`What is wrong` says) \\|.*\n.*\n((?:\\|.*\n)+)")

// TestQuotedMessages: readers search the page for the message that they see.
func TestQuotedMessages(t *testing.T) {
	var literals strings.Builder
	for _, s := range sources(t, production) {
		ast.Inspect(s.ast, func(n ast.Node) bool {
			if literal, ok := n.(*ast.BasicLit); ok {
				literals.WriteString(strings.Trim(literal.Value, `"`))
			}
			return true
		})
	}
	tables := messageTable.FindAllStringSubmatch(read(t, "../../docs/troubleshooting.md")[0], -1)
	if len(tables) != 2 {
		t.Fatalf("docs/troubleshooting.md has %d tables of messages, want 2", len(tables))
	}
	for _, table := range tables {
		for row := range strings.Lines(table[1]) {
			for part := range strings.SplitSeq(strings.Split(row, "|")[1], "…") {
				if part = strings.Trim(part, " `"); !strings.Contains(literals.String(), part) {
					t.Errorf("docs/troubleshooting.md quotes %q, but no program says that", part)
				}
			}
		}
	}
}
