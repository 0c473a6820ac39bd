package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"ayder/aof"
	"ayder/internal/textfile"
	"ayder/internal/units"
)

// DevMode reports whether no token is configured: the token is then "dev".
func (c *Config) DevMode() bool { return c.BearerTokens == "" && c.BearerTokensFile == "" }

// OpenAddress returns an address for clients that is not on loopback, or "" if there is none.
func (c *Config) OpenAddress() string {
	addrs := []string{c.Listen, c.TLSListen}
	for _, l := range c.KafkaListeners() {
		addrs = append(addrs, l.Listen)
	}
	for _, addr := range addrs {
		if host, _, _ := net.SplitHostPort(addr); addr != "" && !isLoopback(host) {
			return addr
		}
	}
	return ""
}

// OpenStreams reports whether durable streams need no token: in dev mode, if the server listens on loopback only.
func (c *Config) OpenStreams() bool {
	for _, addr := range []string{c.Listen, c.TLSListen} {
		if host, _, _ := net.SplitHostPort(addr); addr != "" && !isLoopback(host) {
			return false
		}
	}
	return c.DevMode()
}

// Resolve fills in Listen, TLSListen, Loops, Shards and HA where they are unset, rounds the segment size to whole
// blocks, and checks that the settings are consistent. All errors are joined into one. It loads no file, but checks
// that the cluster's TLS files are readable.
//
// It refuses to open a server to the network with the well-known dev token.
func (c *Config) Resolve() error { return c.ResolveWith(textfile.OS) }

// ResolveWith is Resolve for a server that has other files than the system's.
func (c *Config) ResolveWith(files textfile.Files) error {
	if c.Loops == 0 {
		c.Loops = min(max(1, runtime.GOMAXPROCS(0)-1), loopsMax)
		if b := c.Budget(); b.Small() {
			c.Loops = min(c.Loops, b.Share(smallLoopsMax))
		}
	}
	if c.Loops > loopsMax {
		c.note("loops is %d: the maximum is %d", c.Loops, loopsMax)
		c.Loops = loopsMax
	}
	if c.Shards > c.Loops {
		c.note("shards is %d, but there can be no more than loops, which is %d", c.Shards, c.Loops)
	}
	c.Shards = min(cmp.Or(c.Shards, (c.Loops+loopsPerShard-1)/loopsPerShard), c.Loops)
	c.SegmentBytes -= c.SegmentBytes % aof.BlockBytes
	return errors.Join(
		c.resolveHA(files), // first: it may say where HTTP is served
		c.resolveListen(),
		c.resolveTLS(),
		c.resolveKafka(),
		c.checkTokens(),
		c.checkOrigins(),
		c.checkSizes(),
		c.checkBackup(),
		c.checkTier(),
		c.checkGroupRetention(),
		c.checkRoutes(),
	)
}

// checkRoutes catches a node that is meant to be part of several clusters, and would serve every name itself.
func (c *Config) checkRoutes() error {
	if c.ClusterName != "" && c.RoutesFile == "" {
		return errors.New("cluster-name needs routes-file")
	}
	return nil
}

// checkGroupRetention catches days or hours given without a unit, which would wipe all offsets at once.
func (c *Config) checkGroupRetention() error {
	if c.GroupRetention > 0 && c.GroupRetention < 1000*millisecond {
		return fmt.Errorf("group-retention is %v: want 0 or at least 1s, such as 168h", c.GroupRetention)
	}
	return nil
}

// resolveListen decides the address of plain HTTP.
func (c *Config) resolveListen() error {
	if c.Listen == "" {
		c.Listen = c.addressOf(portDefault)
	}
	host, port, err := splitAddress("listen", c.Listen)
	if err != nil {
		return err
	}
	if c.Port != 0 {
		port = strconv.Itoa(c.Port)
		c.Port = 0
	}
	c.Listen = net.JoinHostPort(host, port)
	return c.checkExposure("listen", host)
}

// resolveTLS decides the address of HTTPS, which is served if and only if there is a certificate.
func (c *Config) resolveTLS() error {
	switch {
	case c.TLSCert == "" && c.TLSKey == "" && c.TLSListen == "":
		return nil
	case c.TLSCert == "" || c.TLSKey == "":
		return errors.New("TLS needs both tls-cert and tls-key")
	case c.TLSListen == "":
		c.TLSListen = c.addressOf(tlsPortDefault)
	}
	host, port, err := splitAddress("tls-listen", c.TLSListen)
	if err != nil {
		return err
	}
	c.TLSListen = net.JoinHostPort(host, port)
	if c.TLSListen == c.Listen && port != "0" {
		return fmt.Errorf("listen and tls-listen are both %s", c.Listen)
	}
	return c.checkExposure("tls-listen", host)
}

// addressOf is the default listening address: loopback, as long as the token is the well-known one.
func (c *Config) addressOf(port int) string {
	host := ""
	if c.DevMode() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}

// checkOrigins refuses what no browser sends as an origin: it would never match.
func (c *Config) checkOrigins() error {
	list := strings.Split(c.CORSOrigin, ",")
	if len(list) > originsMax {
		return fmt.Errorf("cors-origin: more than %d origins", originsMax)
	}
	for _, origin := range list {
		origin = strings.TrimSpace(origin)
		u, err := url.Parse(origin)
		switch {
		case origin == "*" || (origin == "" && len(list) == 1):
		case err != nil || u.Scheme == "" || u.Host == "" || u.Scheme+"://"+u.Host != origin ||
			strings.ToLower(origin) != origin:
			return fmt.Errorf("cors-origin: %q is not scheme://host[:port] in lower case, or *", origin)
		case strings.Contains(u.Host, "*") || slices.Contains([]string{"http:80", "https:443"}, u.Scheme+":"+u.Port()):
			c.note("cors-origin: %s matches no page: name each host in full, without the scheme's usual port", origin)
		}
	}
	return nil
}

// checkExposure refuses a non-loopback address in dev mode, unless it was explicitly allowed.
func (c *Config) checkExposure(name, host string) error {
	if !c.DevMode() || c.Dev || isLoopback(host) {
		return nil
	}
	return fmt.Errorf("%s: without tokens the server listens on loopback only; set AYDER_BEARER_TOKENS, "+
		"or pass --dev to open it to anyone with the token dev", name)
}

func (c *Config) checkTokens() error {
	if c.BearerTokens != "" && c.BearerTokensFile != "" {
		return errors.New("AYDER_BEARER_TOKENS and bearer-tokens-file are both set: use only one")
	}
	return nil
}

func (c *Config) checkSizes() error {
	var faults []error
	if c.RequestLineBytesMax > c.HeadBytesMax {
		faults = append(faults, fmt.Errorf("request-line-bytes (%s) is more than head-bytes (%s), which includes it",
			units.FormatSize(int64(c.RequestLineBytesMax)), units.FormatSize(int64(c.HeadBytesMax))))
	}
	if c.SegmentBytes < bodiesPerSegmentMin*c.BodyBytesMax {
		faults = append(faults,
			fmt.Errorf("segment-bytes (%s) is less than %d times body-bytes (%s): the longest body would not fit",
				units.FormatSize(c.SegmentBytes), bodiesPerSegmentMin, units.FormatSize(c.BodyBytesMax)))
	}
	return errors.Join(faults...)
}

// splitAddress takes host:port apart; name is the setting that an error names.
func splitAddress(name, address string) (host, port string, err error) {
	host, port, err = net.SplitHostPort(address)
	if err != nil {
		return "", "", fmt.Errorf("%s=%q: want host:port, with an IPv6 host in brackets", name, address)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		return "", "", fmt.Errorf("%s=%q: the port must be a number from 0 to 65535", name, address)
	}
	return host, port, nil
}

// isLoopback does no DNS lookup; the only name that it knows is localhost.
func isLoopback(host string) bool {
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}
