package lint

import (
	"go/ast"
	"go/build/constraint"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// runElsewhere matches "DIRECTORY TEST" of the tagged tests that no script needs to name: a VM
// runs the first (test/conformance/zvol/job.sh), and TestAll includes the second.
var runElsewhere = regexp.MustCompile(`^(pkg/store/zvol|internal/pool/zvols) TestKernel|^test/conformance/kubernetes TestSubset$`)

var (
	testLine    = regexp.MustCompile(`(?m)^[^#\n]*\b(go test|tests\w* \w+) -.*`)
	testPackage = regexp.MustCompile(` \./([\w/]+)`)
)

// testCommand is a call of go test in the Makefile or in a script.
type testCommand struct {
	line       string
	tags, dirs []string
	run, skip  string
}

// testFunction is a test, with the build constraint of its file.
type testFunction struct {
	dir, name  string
	constraint constraint.Expr
}

// TestEachTestRuns: go test is silent about a test that a build tag leaves out.
func TestEachTestRuns(t *testing.T) {
	commands := listTestCommands(t)
	for _, f := range listTestFunctions(t) {
		switch {
		case f.isBuiltWith("race") || runElsewhere.MatchString(f.dir+" "+f.name):
		case f.isBuiltWith():
			if !strings.HasPrefix(f.name, "TestNoRace") {
				t.Errorf("%s %s: the race detector's build leaves it out; move it to another file, or name it TestNoRace…", f.dir, f.name)
			}
		case !slices.ContainsFunc(commands, f.isRunBy):
			t.Errorf("%s %s: no command in the Makefile or in hack runs it (build constraint: %s)", f.dir, f.name, f.constraint)
		}
	}
}

// TestEachCommandRunsATest: go test passes when its -run pattern matches nothing.
func TestEachCommandRunsATest(t *testing.T) {
	functions := listTestFunctions(t)
	for _, c := range listTestCommands(t) {
		if !slices.ContainsFunc(functions, func(f testFunction) bool { return f.isRunBy(c) }) {
			t.Errorf("this command runs no test: %s", c.line)
		}
	}
}

func (f testFunction) isBuiltWith(tags ...string) bool {
	return f.constraint == nil || f.constraint.Eval(func(tag string) bool {
		return tag == "linux" || tag == "caskzfs" || slices.Contains(tags, tag)
	})
}

func (f testFunction) isRunBy(c testCommand) bool {
	matches := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(f.name) }
	skipped := c.skip != "" && matches(c.skip)
	return slices.Contains(c.dirs, f.dir) && f.isBuiltWith(c.tags...) && matches(c.run) && !skipped
}

// listTestCommands leaves out the commands that take their packages or their pattern from a variable.
func listTestCommands(t *testing.T) (commands []testCommand) {
	t.Helper()
	scripts := strings.Join(append(read(t, "../../Makefile"), read(t, "../../hack/*.sh")...), "\n")
	for _, line := range testLine.FindAllString(scripts, -1) {
		c := testCommand{line: strings.TrimSpace(line), run: findFlag(line, "run"), skip: findFlag(line, "skip")}
		c.tags = strings.Split(findFlag(line, "tags"), ",")
		for _, match := range testPackage.FindAllStringSubmatch(line, -1) {
			c.dirs = append(c.dirs, match[1])
		}
		if len(c.dirs) > 0 && !strings.Contains(strings.TrimRight(c.run, "$"), "$") {
			commands = append(commands, c)
		}
	}
	return commands
}

// findFlag returns the value of a flag in a command line, without quotes.
func findFlag(line, name string) string {
	_, rest, _ := strings.Cut(line, " -"+name+" ")
	value, _, _ := strings.Cut(rest, " ")
	return strings.Trim(value, `'"`)
}

func listTestFunctions(t *testing.T) (functions []testFunction) {
	t.Helper()
	for _, s := range sources(t, func(s *source) bool { return strings.HasSuffix(s.path, "_test.go") }) {
		var expr constraint.Expr
		if len(s.ast.Comments) > 0 {
			expr, _ = constraint.Parse(s.ast.Comments[0].List[0].Text) // nil for any other comment
		}
		for _, d := range s.ast.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && strings.HasPrefix(f.Name.Name, "Test") && f.Name.Name != "TestMain" {
				functions = append(functions, testFunction{path.Dir(s.path), f.Name.Name, expr})
			}
		}
	}
	return functions
}
