package settings

import (
	"fmt"
	"strings"
	"testing"
)

func TestAtRest(t *testing.T) {
	type values = map[string]string
	for _, c := range []struct {
		class, attributes values
		want              string // Secret, deduplication and record size, or a part of the error
	}{
		{nil, nil, `"" false 8Ki`},
		{values{"encryptionAtRest": " True\r\n"}, nil, `"cask-disk-key" false 8Ki`},
		{values{"encryptionAtRest": "off"}, values{"encryptionAtRest": "on", "encryptionKeySecret": "mine"}, `"mine" false 8Ki`},
		{values{"deduplication": "YES"}, nil, `"" true 128Ki`},
		{values{"deduplication": "true", "recordSize": "64k"}, nil, `"" true 64Ki`},
		{values{"deduplication": "true", "recordSize": "8k"}, nil, "64Ki or 128Ki"},
		{values{"encryptionAtRest": "luks"}, nil, `neither "true" nor "false"`},
		{values{"encryptionKeySecret": "mine"}, nil, "requires encryptionAtRest"},
		{values{"encryptionAtRest": "true"}, values{"encryptionAtRest": "false"}, "cannot be turned off"},
		{nil, values{"deduplication": "true"}, "is unknown"},
	} {
		s, _, err := Parse(c.class, c.attributes)
		got := fmt.Sprintf("%q %v %s", s.KeySecret(), s.Deduplication, s.RecordSize)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%v, %v: %s; want %s", c.class, c.attributes, got, c.want)
		}
	}
}
