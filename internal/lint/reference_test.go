package lint

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// finder returns the names of one kind that some files have.
type finder func(files []*source) []string

// reference is a page under docs that names everything of one kind.
type reference struct {
	name string
	page string
	dirs []string // the packages that have the names, with those below
	find finder
}

var references = []reference{
	{"conditions", "troubleshooting.md", []string{"api/v1alpha1"}, constants("Condition")},
	{"states of volumes and replicas", "troubleshooting.md", []string{"api/v1alpha1"}, constants("Volume", "Replica")},
	{"reasons", "troubleshooting.md", []string{"api/v1alpha1", "authority/kube", "controllers", "csi", "pkg/target", "pkg/volume"}, reasons},
	{"reasons with the state of a replica", "troubleshooting.md", []string{"api/v1alpha1"}, unhealthy},
	{"reasons of replicas", "troubleshooting.md", []string{"pkg/replication"}, codes},
	{"metrics", "metrics.md", []string{"cmd", "controllers", "csi", "internal/app/nfsd", "internal/app/targetd", "internal/sys/version", "pkg"}, metrics},
}

// TestReference: who looks up a name finds it.
func TestReference(t *testing.T) {
	for _, r := range references {
		t.Run(r.name, func(t *testing.T) {
			names := r.names(t)
			if len(names) == 0 {
				t.Fatalf("there are none in %v: this test looks for them in the wrong way", r.dirs)
			}
			text := page(t, r.page)
			for _, n := range names {
				if !strings.Contains(text, "`"+n+"`") {
					t.Errorf("docs/%s does not name `%s`: say what it means and what to do", r.page, n)
				}
			}
		})
	}
}

// TestMetricsExist: an alert on a metric that nothing has never fires.
func TestMetricsExist(t *testing.T) {
	i := slices.IndexFunc(references, func(r reference) bool { return r.name == "metrics" })
	names := references[i].names(t)
	for _, n := range regexp.MustCompile(`\bcask_[a-z_]+`).FindAllString(page(t, references[i].page), -1) {
		if !slices.Contains(names, n) {
			t.Errorf("docs/%s has the metric %s, which nothing writes", references[i].page, n)
		}
	}
}

// alert is one of deploy/monitoring/alerts.yaml.
type alert struct {
	Alert, For          string
	Labels, Annotations map[string]string
}

func alerts(t *testing.T) (all []alert) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root(), "deploy", "monitoring", "alerts.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Groups []struct{ Rules []alert } }
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	for _, g := range file.Groups {
		all = append(all, slices.DeleteFunc(g.Rules, func(a alert) bool { return a.Alert == "" })...)
	}
	return all
}

// TestAlertsReference: who gets an alert finds its section by the link in it, and the
// page has no section of an alert that does not exist.
func TestAlertsReference(t *testing.T) {
	text := page(t, "alerts.md")
	sections := regexp.MustCompile(`(?m)^## (Cask\w+)$`).FindAllStringSubmatch(text, -1)
	all := alerts(t)
	for _, a := range all {
		link := "#" + strings.ToLower(a.Alert)
		if want := "https://" + module + "/blob/HEAD/docs/alerts.md" + link; a.Annotations["runbook_url"] != want {
			t.Errorf("%s: the runbook_url is %q, want %s", a.Alert, a.Annotations["runbook_url"], want)
		}
		if !slices.ContainsFunc(sections, func(s []string) bool { return s[1] == a.Alert }) {
			t.Errorf("docs/alerts.md has no section %s: say what it means, what is at risk and what to do", a.Alert)
		}
		if row := fmt.Sprintf("| [%s](%s) | %s | %s |", a.Alert, link, a.Labels["severity"], cmp.Or(a.For, "0")); !strings.Contains(text, row) {
			t.Errorf("the table in docs/alerts.md has no row %s", row)
		}
	}
	for _, s := range sections {
		if !slices.ContainsFunc(all, func(a alert) bool { return a.Alert == s[1] }) {
			t.Errorf("docs/alerts.md explains %s, which does not exist", s[1])
		}
	}
}

func (r reference) names(t *testing.T) []string {
	t.Helper()
	names := r.find(sources(t, func(s *source) bool { return !s.test && under(s.pkg, r.dirs...) }))
	slices.Sort(names)
	return slices.Compact(names)
}

// page is the text of a page in docs.
func page(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root(), "docs", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// literal is the value of a string literal, and empty for anything else.
func literal(e ast.Expr) string {
	l, ok := e.(*ast.BasicLit)
	if !ok || l.Kind != token.STRING {
		return ""
	}
	text, err := strconv.Unquote(l.Value)
	if err != nil {
		return ""
	}
	return text
}

// constants finds the values of string constants by how their names begin.
func constants(prefixes ...string) finder {
	return func(files []*source) (names []string) {
		each(files, func(_ *source, n ast.Node) {
			d, ok := n.(*ast.GenDecl)
			if !ok || d.Tok != token.CONST {
				return
			}
			for _, spec := range d.Specs {
				v := spec.(*ast.ValueSpec)
				for i, value := range v.Values {
					begins := func(p string) bool { return strings.HasPrefix(v.Names[i].Name, p) }
					if text := literal(value); text != "" && slices.ContainsFunc(prefixes, begins) {
						names = append(names, text)
					}
				}
			}
		})
		return names
	}
}

// unhealthy finds the reasons of the condition Healthy that end with a replica's state.
func unhealthy(files []*source) (names []string) {
	for _, state := range constants("Replica")(files) {
		if state != "InSync" {
			names = append(names, "Replica"+state)
		}
	}
	return names
}

func each(files []*source, look func(s *source, n ast.Node)) {
	for _, s := range files {
		ast.Inspect(s.ast, func(n ast.Node) bool {
			if n != nil {
				look(s, n)
			}
			return true
		})
	}
}

// camelCase is what the API server accepts as a reason, and no message is.
var camelCase = regexp.MustCompile(`^[A-Z][A-Za-z]+$`)

// reasons finds what is written as the reason of a condition, an event or an entry
// of a status: constants by their names; literals that go to a field, a variable, a
// parameter or a result with the name reason.
func reasons(files []*source) []string {
	names := constants("Reason", "reason", "Closed", "Leaving")(files)
	takes := takers(files)
	add := func(to string, value ast.Expr) {
		if text := literal(value); strings.EqualFold(to, "reason") && camelCase.MatchString(text) {
			names = append(names, text)
		}
	}
	each(files, func(s *source, n ast.Node) {
		switch n := n.(type) {
		case *ast.KeyValueExpr:
			add(lastName(n.Key), n.Value)
		case *ast.AssignStmt:
			for i := range n.Rhs {
				add(lastName(n.Lhs[i]), n.Rhs[i])
			}
		case *ast.CallExpr:
			if i, ok := takes[s.pkg+"."+lastName(n.Fun)]; ok && i < len(n.Args) {
				add("reason", n.Args[i])
			} else if f := lastName(n.Fun); (f == "Event" || f == "Eventf") && len(n.Args) > 3 { // of client-go's recorder
				add("reason", n.Args[2])
			}
		case *ast.FuncDecl:
			returned(n, func(value ast.Expr) { add("reason", value) })
		}
	})
	return names
}

// lastName is x of x, and of y.x.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// takers are the functions with a parameter reason, and its place.
func takers(files []*source) map[string]int {
	places := map[string]int{}
	for _, s := range files {
		for _, f := range functions(s) {
			if i := place(f.Type.Params); i >= 0 {
				places[s.pkg+"."+f.Name.Name] = i
			}
		}
	}
	return places
}

// place is where a list of parameters or results has reason, or negative.
func place(list *ast.FieldList) int {
	var names []string
	if list != nil {
		for _, f := range list.List {
			for _, n := range f.Names {
				names = append(names, n.Name)
			}
		}
	}
	return slices.Index(names, "reason")
}

// returned hands over what a function returns as its result reason.
func returned(f *ast.FuncDecl, add func(ast.Expr)) {
	i := place(f.Type.Results)
	if i < 0 || f.Body == nil {
		return
	}
	ast.Inspect(f.Body, func(n ast.Node) bool {
		if r, ok := n.(*ast.ReturnStmt); ok && i < len(r.Results) {
			add(r.Results[i])
		}
		_, inner := n.(*ast.FuncLit)
		return !inner
	})
}

// codes finds the names of the errors that replicas answer with; the first code is none.
func codes(files []*source) (names []string) {
	each(files, func(_ *source, n ast.Node) {
		v, ok := n.(*ast.ValueSpec)
		if !ok || v.Names[0].Name != "codeNames" || len(v.Values) == 0 {
			return
		}
		if list, ok := v.Values[0].(*ast.CompositeLit); ok {
			for _, e := range list.Elts[1:] {
				names = append(names, literal(e))
			}
		}
	})
	return names
}

// metrics finds those of Prometheus' client, and those of the IO container, which
// writes a table of {name, help, …} as text.
func metrics(files []*source) (names []string) {
	each(files, func(s *source, n ast.Node) {
		if called(n) == "prometheus.NewDesc" {
			names = append(names, literal(n.(*ast.CallExpr).Args[0]))
		}
		table, ok := n.(*ast.CompositeLit)
		if ok && isHistogram(table.Type) {
			names = append(names, literal(table.Elts[0].(*ast.KeyValueExpr).Value)) // Name comes first
		}
		if !ok || !exactly(s.pkg, "pkg/ioc") {
			return
		}
		if of, ok := table.Type.(*ast.ArrayType); !ok || !isMetric(of.Elt) {
			return
		}
		for _, row := range table.Elts {
			names = append(names, "cask_ioc_"+literal(row.(*ast.CompositeLit).Elts[0]))
		}
	})
	return names
}

func isHistogram(e ast.Expr) bool {
	s, ok := e.(*ast.SelectorExpr)
	return ok && s.Sel.Name == "HistogramOpts"
}

// isMetric reports struct{ name, help string; … }.
func isMetric(e ast.Expr) bool {
	s, ok := e.(*ast.StructType)
	if !ok || len(s.Fields.List) == 0 {
		return false
	}
	first := s.Fields.List[0].Names
	return len(first) == 2 && first[0].Name == "name" && first[1].Name == "help"
}

// TestFinders: each finder finds what it is for, and no more.
func TestFinders(t *testing.T) {
	for _, c := range []struct {
		name string
		find finder
		want string
		code string
	}{
		{"constants", constants("Param"), "a b", `const ( ParamA = "a"; ParamB = "b"; Other = "c"; ParamC = 1 ); var ParamD = "d"`},
		{"a constant", reasons, "Full", `const ReasonFull = "Full"`},
		{"a field", reasons, "Full", `var e = Event{Reason: "Full", Message: "Other"}`},
		{"an assignment", reasons, "Full Gone", `func f() { c.Reason, c.Message = "Full", "Other"; reason := "Gone"; _ = reason }`},
		{"a parameter", reasons, "Full", `func f(typ, reason string) {}` + "\n" + `func g() { f("Ready", "Full"); h("Ready", "Other") }`},
		{"an event", reasons, "Full", `func f() { r.Eventf(o, "Warning", "Full", "node %s", n) }`},
		{"a result", reasons, "Full", `func f() (reason, message string) { return "Full", "Other" }`},
		{"a message", reasons, "", `func f() (reason string) { return "it is full" }`},
		{"codes", codes, "NoSpace IOError", `var codeNames = [...]string{"OK", "NoSpace", "IOError"}`},
		{"metrics", metrics, "cask_a", `var d = prometheus.NewDesc("cask_a", "Help.", nil, nil)`},
	} {
		s, err := parseText("pkg/p/p.go", []byte("package p\n\n"+c.code))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(c.find([]*source{s}), " "); got != c.want {
			t.Errorf("%s: found %q, want %q", c.name, got, c.want)
		}
	}
}
