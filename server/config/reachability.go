package config

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
)

// warnIfUnreachable warns if this node listens on host while clients are sent to a different one; variable names the
// setting responsible.
//
// It is only a warning, because a proxy may forward them. It is called only if AYDER_HA_NODES and the listening address
// name different hosts. It stays silent if this machine cannot tell: the name does not resolve here, or the address is
// not local and may be translated on the way.
func (c *Config) warnIfUnreachable(variable, host string, self *HANode, port int) {
	if host == "" || host == self.Host || !unreachable(host, self.Host) {
		return
	}
	p := strconv.Itoa(port)
	c.note("AYDER_HA_NODES: clients of %s are sent to %s, but %s is %s: omit %[3]s unless a proxy forwards them",
		self.ID, net.JoinHostPort(self.Host, p), variable, net.JoinHostPort(host, p))
}

// unreachable reports that a client sent to one host definitely cannot reach a listener on another.
func unreachable(listen, sent string) bool {
	at, to := addressesOf(listen), addressesOf(sent)
	switch {
	case len(at) == 0 || len(to) == 0 || at[0].IsUnspecified():
		return false
	case slices.ContainsFunc(to, func(a netip.Addr) bool { return slices.Contains(at, a) }):
		return false
	}
	return at[0].IsLoopback() || isLoopback(sent) || slices.ContainsFunc(to, isLocalAddress)
}

// addressesOf is a host's address, or those that its name has on this machine.
func addressesOf(host string) []netip.Addr {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil
	}
	for i := range all {
		all[i] = all[i].Unmap()
	}
	return all
}

// isLocalAddress reports whether others reach this machine at a. Loopback does not count, because many machines map
// their own name to it.
func isLocalAddress(a netip.Addr) bool {
	own, err := net.InterfaceAddrs()
	return err == nil && !a.IsLoopback() && slices.ContainsFunc(own, func(n net.Addr) bool {
		p, err := netip.ParsePrefix(n.String())
		return err == nil && p.Addr() == a
	})
}
