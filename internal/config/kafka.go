package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
)

// resolveKafka checks the Kafka listeners and determines the addresses that they advertise.
func (c *Config) resolveKafka() error {
	if c.KafkaTLSListen != "" && c.TLSCert == "" {
		return errors.New("kafka-tls-listen needs tls-cert and tls-key")
	}
	return errors.Join(
		c.resolveAdvertised("kafka", c.KafkaListen, &c.KafkaAdvertise),
		c.resolveAdvertised("kafka-tls", c.KafkaTLSListen, &c.KafkaTLSAdvertise),
	)
}

// resolveAdvertised settles the settings prefix-listen and prefix-advertise.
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
	return host == "" || err == nil && ip.IsUnspecified()
}

func isPortZero(port string) bool {
	n, _ := strconv.Atoi(port)
	return n == 0
}
