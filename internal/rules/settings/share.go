package settings

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// maxRanges is the length of nfsAllow; the CRD has the same.
const maxRanges = 32

// shareParameters open a share to machines outside the cluster.
var shareParameters = []parameter{
	{"nfsAllow", true, setNFSAllow},
	{"smbSecret", true, func(s *spec, v string) error {
		if s.SMBSecret = ""; isNone(v) {
			return nil
		}
		return objectName(&s.SMBSecret, v, "Secret")
	}},
	{"smbOwner", true, setSMBOwner},
	{"shareService", true, func(s *spec, v string) error {
		return oneOf(&s.ShareService, v, "", "ClusterIP", "NodePort", "LoadBalancer")
	}},
}

// isNone reports whether a value closes a protocol again.
func isNone(v string) bool { return v == "" || strings.EqualFold(v, "none") }

// setNFSAllow reads addresses and ranges, separated by commas or spaces, and sorts them.
func setNFSAllow(s *spec, v string) error {
	if isNone(v) {
		s.NFSAllow = nil
		return nil
	}
	var ranges []string
	for word := range strings.FieldsFuncSeq(v, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		prefix, ok := parseRange(word)
		if !ok {
			return fmt.Errorf("%q is neither an address nor a range, such as 192.0.2.7 or 10.0.0.0/8", word)
		}
		ranges = append(ranges, prefix.String())
	}
	slices.Sort(ranges)
	if ranges = slices.Compact(ranges); len(ranges) > maxRanges {
		return fmt.Errorf("%d ranges, but at most %d are allowed", len(ranges), maxRanges)
	}
	s.NFSAllow = ranges
	return nil
}

// parseRange clears the host bits, and writes an IPv4-mapped range as IPv4.
func parseRange(word string) (netip.Prefix, bool) {
	if address, err := netip.ParseAddr(word); err == nil {
		word = fmt.Sprintf("%s/%d", word, address.BitLen())
	}
	prefix, err := netip.ParsePrefix(word)
	if prefix.Addr().Is4In6() {
		prefix = netip.PrefixFrom(prefix.Addr().Unmap(), prefix.Bits()-96)
	}
	return prefix.Masked(), err == nil && prefix.IsValid()
}

func setSMBOwner(s *spec, v string) error {
	if s.SMBOwner = ""; v == "" {
		return nil
	}
	user, group, _ := strings.Cut(v, ":")
	var ids []string
	for _, text := range []string{user, group} {
		id, err := strconv.ParseUint(strings.TrimSpace(text), 10, 32)
		if err != nil || id == math.MaxUint32 {
			return fmt.Errorf("%q is not a numeric UID:GID, such as 1000:1000", v)
		}
		ids = append(ids, strconv.FormatUint(id, 10))
	}
	s.SMBOwner = strings.Join(ids, ":")
	return nil
}
