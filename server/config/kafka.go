package config

import (
	"errors"
	"fmt"
	"iter"
	"net"
	"net/netip"
	"os"
	"strconv"
)

// rackBytesMax keeps a rack within what nodes can tell each other.
const rackBytesMax = 255

// KafkaListener is a listener for Kafka's protocol.
type KafkaListener struct {
	Listen    string // host:port; empty: it is off
	Advertise string // host:port, where its clients are told to connect; Resolve fills it in
	Anonymous Secret // the token of its clients that do not log in; empty: they must
}

// KafkaListeners returns all of them, on or off, with what the names of their flags begin with.
func (c *Config) KafkaListeners() iter.Seq2[string, *KafkaListener] {
	return func(yield func(string, *KafkaListener) bool) {
		_ = yield("kafka", &c.Kafka) && yield("kafka-tls", &c.KafkaTLS) && yield("kafka-internal", &c.KafkaInternal)
	}
}

// resolveKafka checks the Kafka listeners and determines the addresses that they advertise.
func (c *Config) resolveKafka() (err error) {
	if c.KafkaTLS.Listen != "" && c.TLSCert == "" {
		return errors.New("kafka-tls-listen needs tls-cert and tls-key")
	}
	if len(c.KafkaRack) > rackBytesMax {
		return fmt.Errorf("kafka-rack has %d bytes, but the limit is %d", len(c.KafkaRack), rackBytesMax)
	}
	if c.KafkaRack == "" && c.HA != nil {
		c.KafkaRack = c.HA.NodeID
	}
	for prefix, l := range c.KafkaListeners() {
		if l.Listen == "" && l.Anonymous != "" {
			err = errors.Join(err, fmt.Errorf("the anonymous token of %s-listen is set, but that is off", prefix))
		}
		err = errors.Join(err, c.resolveAdvertised(prefix, l.Listen, &l.Advertise))
	}
	return err
}

// resolveAdvertised decides the settings prefix-listen and prefix-advertise.
func (c *Config) resolveAdvertised(prefix, listen string, advertise *string) error {
	if listen == "" {
		if *advertise != "" {
			return fmt.Errorf("%s-advertise needs %[1]s-listen", prefix)
		}
		return nil
	}
	host, port, err := splitAddress(prefix+"-listen", listen)
	if err != nil {
		return err
	}
	if isPortZero(port) {
		return fmt.Errorf("%s-listen=%q: the port is advertised to clients, so it cannot be 0", prefix, listen)
	}
	if err := c.checkExposure(prefix+"-listen", host); err != nil {
		return err
	}
	if *advertise == "" {
		*advertise = net.JoinHostPort(c.reachableHost(host), port)
	}
	if host, port, err = splitAddress(prefix+"-advertise", *advertise); err == nil &&
		(isWildcard(host) || isPortZero(port)) {
		return fmt.Errorf("%s-advertise=%q: want a host and a port that clients can connect to", prefix, *advertise)
	}
	return err
}

// reachableHost is a name by which others find a listener on host.
func (c *Config) reachableHost(host string) string {
	switch {
	case !isWildcard(host):
		return host
	case c.HA != nil:
		return c.HA.Self().Host
	}
	name, _ := os.Hostname() // without one the caller asks for the setting
	return name
}

func isWildcard(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || (err == nil && ip.IsUnspecified())
}

func isPortZero(port string) bool {
	n, _ := strconv.Atoi(port)
	return n == 0
}
