package placement

import (
	"cmp"
	"net/netip"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
)

// defaultServiceCIDR is the ServiceCIDR that the API server creates from its flags. Its first
// range has the IP family of a Service that asks for none.
const defaultServiceCIDR = "kubernetes"

// ServiceRanges are the ranges from which Cask's Services get their addresses. They do not overlap.
type ServiceRanges []netip.Prefix

// FindServiceRanges returns the ranges of the cluster's primary IP family, nil if that is unknown.
func FindServiceRanges(cidrs []networkingv1.ServiceCIDR) (ranges ServiceRanges) {
	var primary netip.Prefix
	var all []netip.Prefix
	for _, c := range cidrs {
		for i, text := range c.Spec.CIDRs {
			prefix, err := netip.ParsePrefix(text)
			if err != nil || c.DeletionTimestamp != nil {
				continue
			}
			if i == 0 && c.Name == defaultServiceCIDR {
				primary = prefix
			}
			all = append(all, prefix)
		}
	}
	slices.SortFunc(all, func(a, b netip.Prefix) int { return cmp.Compare(a.Bits(), b.Bits()) }) // the largest first
	for _, prefix := range all {
		if prefix.Addr().BitLen() == primary.Addr().BitLen() && !slices.ContainsFunc(ranges, prefix.Overlaps) {
			ranges = append(ranges, prefix)
		}
	}
	return ranges
}

// Size is how many Services the ranges have addresses for. A vast range counts as 2^32 addresses.
func (r ServiceRanges) Size() (n int64) {
	for _, prefix := range r {
		reserved := int64(1) // the address of the network
		if prefix.Addr().Is4() {
			reserved++ // and that for broadcasts
		}
		n += max(0, 1<<min(prefix.Addr().BitLen()-prefix.Bits(), 32)-reserved)
	}
	return n
}

// Contains reports whether an address is in one of the ranges.
func (r ServiceRanges) Contains(address string) bool {
	ip, err := netip.ParseAddr(address)
	return err == nil && slices.ContainsFunc(r, func(p netip.Prefix) bool { return p.Contains(ip) })
}
