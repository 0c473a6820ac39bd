package remote

import (
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"syscall"
)

// ErrNotPublic refuses an address. It does not say which, since that would reveal what private names resolve to.
var ErrNotPublic = errors.New("the address is not public; the operator can allow it as a remote in --remotes-file")

// globalUnicast is all of IPv6 that is routed on the internet. Loopback, local and multicast addresses lie outside it,
// and so do NAT64 and most other forms that embed an IPv4 address.
var globalUnicast = netip.MustParsePrefix("2000::/3")

var reserved = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"),        // this network
	netip.MustParsePrefix("100.64.0.0/10"),    // shared
	netip.MustParsePrefix("168.63.129.16/32"), // the host of a machine in Azure
	netip.MustParsePrefix("192.0.0.0/24"),     // protocol assignments
	netip.MustParsePrefix("192.0.2.0/24"),     // documentation
	netip.MustParsePrefix("192.88.99.0/24"),   // 6to4 relays
	netip.MustParsePrefix("198.18.0.0/15"),    // benchmarks
	netip.MustParsePrefix("198.51.100.0/24"),  // documentation
	netip.MustParsePrefix("203.0.113.0/24"),   // documentation
	netip.MustParsePrefix("240.0.0.0/4"),      // future use
	netip.MustParsePrefix("2001::/23"),        // protocol assignments, among them Teredo
	netip.MustParsePrefix("2001:db8::/32"),    // documentation
	netip.MustParsePrefix("2002::/16"),        // 6to4
	netip.MustParsePrefix("3ffe::/15"),        // the 6bone, and documentation
}

func isPublic(a netip.Addr) bool {
	if a = a.Unmap(); a.Is6() && (!globalUnicast.Contains(a) || isISATAP(a)) {
		return false
	}
	return a.IsGlobalUnicast() && !a.IsPrivate() &&
		!slices.ContainsFunc(reserved, func(p netip.Prefix) bool { return p.Contains(a) })
}

// isISATAP recognises the tunnel that embeds an IPv4 address under any prefix.
func isISATAP(a netip.Addr) bool {
	b := a.As16()
	return b[8]&^3 == 0 && string(b[9:12]) == "\x00\x5e\xfe"
}

// Public returns a transport for URLs from ParsePublic. It checks the address of every connection just before it is
// made, because a name can resolve differently each time. That rules out a proxy, which would resolve names itself.
func Public() *Transport {
	return newTransport(net.Dialer{Control: func(_, address string, _ syscall.RawConn) error {
		if to, err := netip.ParseAddrPort(address); err != nil || !isPublic(to.Addr()) {
			return ErrNotPublic
		}
		return nil
	}}, nil, nil)
}

// ParsePublic reads a URL that a user has chosen. It resolves no name.
func ParsePublic(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Scheme != "https" || !hasAddress(u) || strings.ContainsAny(text, "# "):
		return nil, errors.New("want a URL like https://example.com/hook; only a remote may use http")
	case u.User != nil:
		return nil, errors.New("a user name or password is not allowed")
	}
	host := strings.TrimSuffix(strings.ToLower(u.Hostname()), ".")
	if a, err := netip.ParseAddr(host); (err == nil && !isPublic(a)) || strings.HasSuffix("."+host, ".localhost") {
		return nil, ErrNotPublic
	}
	return u, nil
}
