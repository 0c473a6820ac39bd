package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// forwarded is the work of getting an answer through the gateway.
const forwarded = "forwarded"

// startRouted starts the server as the cluster main, and the gateway as another cluster. No client uses the gateway's
// prefix, so it forwards every request that has a name.
func (t *trial) startRouted(remotes string, serverFlags ...string) error {
	dir, err := os.MkdirTemp(filepath.Dir(t.dir), "gateway")
	if err != nil {
		return err
	}
	var ports [2]int
	for i, cluster := range []string{"main", "gateway"} {
		if ports[i], err = testkit.FreePort(); err != nil {
			return err
		}
		remotes += fmt.Sprintf("\n%s http://%s:%d", cluster, testkit.Loopback, ports[i])
	}
	routes := filepath.Join(dir, "routes")
	flags, err := testkit.PushFlags(dir, remotes)
	if err := errors.Join(err, os.WriteFile(routes, []byte("gateway. gateway"), 0o600)); err != nil {
		return err
	}
	flags = append(flags, "--routes-file", routes, "--loops", fmt.Sprint(t.loops))
	t.flags = slices.Concat(flags, serverFlags, t.flags)
	t.gateway, err = proc.Start(proc.Options{
		Bin: t.Bin, Dir: filepath.Join(dir, "data"), Port: ports[1], Backend: t.backend,
		Args: append(flags, strings.Fields(gatewayArgs)...),
	})
	if err != nil {
		return err
	}
	if err := t.start(ports[0]); err != nil {
		return err
	}
	return awaitMetrics(t.server, func(text string) error {
		if !strings.Contains(text, "\nayder_routes_settled 1") {
			return errors.New("the routes are not settled")
		}
		return nil
	})
}

// addr is where a client connects.
func (c *client) addr() string {
	if c.routed && c.gateway != nil {
		return c.gateway.Addr
	}
	return c.server.Addr
}

// Clusters keep idle connections to each other, and the goroutines that serve them.
var pooled = regexp.MustCompile(`(?m)^(ayder_http_connections|go_goroutines) .*$`)

// endGateway first waits until neither side holds a request of a client that has gone. The audits then show that the
// server restarts without the other cluster.
func (t *trial) endGateway() (err error) {
	gateway := t.gateway
	t.gateway = nil
	if t.mayContinue() {
		idle := func(text string) error { return checkIdleMetrics(pooled.ReplaceAllString(text, "")) }
		err = errors.Join(awaitMetrics(gateway, idle), awaitMetrics(t.server, idle))
	}
	return errors.Join(err, gateway.Kill(), loggedFaults(gateway))
}
