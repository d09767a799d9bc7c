package settings

import (
	"fmt"
	"strings"
	"testing"
)

func TestShareParameters(t *testing.T) {
	var tooMany []string
	for i := range maxRanges + 1 {
		tooMany = append(tooMany, fmt.Sprint("192.0.2.", i))
	}
	for _, c := range []struct{ name, value, want string }{
		{"nfsAllow", "192.0.2.7, 10.1.2.3/8\n10.0.0.0/8", "{[10.0.0.0/8 192.0.2.7/32]   }"},
		{"nfsAllow", "2001:DB8:0::1 ::ffff:192.0.2.0/120", "{[192.0.2.0/24 2001:db8::1/128]   }"},
		{"nfsAllow", " ", "{[]   }"},
		{"nfsAllow", "*", ""},
		{"nfsAllow", "10.0.0.0/33", ""},
		{"nfsAllow", "fe80::1%eth0", ""},
		{"nfsAllow", "::ffff:192.0.2.0/24", ""},
		{"nfsAllow", strings.Join(tooMany, ","), ""},
		{"smbSecret", " accounts ", "{[] accounts  }"},
		{"smbSecret", "Accounts", ""},
		{"smbOwner", "01000 : 5", "{[]  1000:5 }"},
		{"smbOwner", "1000", ""},
		{"smbOwner", "4294967295:0", ""},
		{"shareService", "loadbalancer", "{[]   LoadBalancer}"},
		{"shareService", "ExternalName", ""},
	} {
		s, got := Defaults(), ""
		if err := Change(&s, map[string]string{c.name: c.value}); err == nil {
			got = fmt.Sprint(s.ShareAccess)
		}
		if got != c.want {
			t.Errorf("%s=%q: %q, want %q", c.name, c.value, got, c.want)
		}
	}
}

func TestShareCanBeClosed(t *testing.T) {
	s, _, err := Parse(map[string]string{"nfsAllow": "10.0.0.0/8", "smbSecret": "a"}, map[string]string{"nfsAllow": "none", "smbSecret": "None"})
	if err != nil || s.IsOpen() {
		t.Errorf("%+v, %v", s.ShareAccess, err)
	}
}
