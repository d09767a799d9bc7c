package findings

import (
	"reflect"
	"testing"
)

func TestEqualProblemsAreMergedAndTheWorstComesFirst(t *testing.T) {
	warning := Problem{Severity: Warning, Check: "A", Kind: "Node"}
	unknown := Problem{Severity: NotChecked, Check: "B", Kind: "Pool"}
	broken := Problem{Severity: Error, Check: "C", Kind: "Node"}
	var s Set
	if got := s.Sorted(); got == nil || Worst(got) != OK {
		t.Errorf("an empty set gives %#v", got)
	}
	s.AddNames(warning, []string{"n2", "n1"})
	s.AddNames(Problem{Severity: Error, Check: "None"}, nil)
	s.Add(unknown, Object{Name: "n1"})
	if got := Worst(s.Sorted()); got != NotChecked {
		t.Errorf("the worst is %s", got)
	}
	s.Add(broken, Object{"n2", "why"})
	want := []Finding{{broken, []Object{{"n2", "why"}}}, {unknown, []Object{{Name: "n1"}}}, {warning, []Object{{Name: "n1"}, {Name: "n2"}}}}
	if got := s.Sorted(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := WorstByName(want, "Node"); !reflect.DeepEqual(got, map[string]Severity{"n1": Warning, "n2": Error}) {
		t.Errorf("the nodes have %v", got)
	}
}
