package settings

import (
	"fmt"
	"strings"
	"testing"
)

func TestLocality(t *testing.T) {
	type values = map[string]string
	for _, c := range []struct {
		class, attributes values
		want              string // locality and replicas, or a part of the error
	}{
		{values{"locality": " Replica "}, nil, "replica 3"},
		{values{"locality": "STRICT"}, nil, "strict 1"},
		{values{"locality": "strict", "replicas": "1"}, values{"locality": "Strict"}, "strict 1"},
		{values{"locality": "none"}, values{"locality": "replica"}, "replica 3"},
		{values{"locality": "best-effort"}, nil, "not one of target, replica, strict, none"},
		{values{"locality": "strict", "replicas": "3"}, nil, "use locality=replica"},
		{values{"locality": "strict"}, values{"replicas": "2"}, "use locality=replica"},
		{values{"locality": "strict"}, values{"locality": "target"}, "cannot change later"},
		{values{"replicas": "1"}, values{"locality": "strict"}, "cannot change later"},
	} {
		s, _, err := Parse(c.class, c.attributes)
		got := fmt.Sprint(s.Locality, " ", s.Replicas)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%v with %v: %q, want %q", c.class, c.attributes, got, c.want)
		}
	}
}
