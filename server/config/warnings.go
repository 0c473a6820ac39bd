package config

import (
	"fmt"
	"strings"
)

// Warnings returns one sentence for each setting that is allowed but probably unintended, for the caller to log. Call
// it after Resolve.
func (c *Config) Warnings() []string {
	warnings := append(c.clusterWarnings(), c.idleWarnings()...)
	for note := range strings.Lines(c.notes) {
		warnings = append(warnings, strings.TrimSpace(note))
	}
	zero := func(flag string, is bool) {
		if is {
			warnings = append(warnings, flag+" is 0, which selects the default and does not disable it")
		}
	}
	zero("idempotency-window", c.IdempotencyWindow.Milliseconds() == 0)
	zero("idempotency-keys", c.IdempotencyKeys == 0)
	zero("raft-priority-hold-ms", c.RaftPriorityHold == 0)
	return warnings
}

// note keeps a warning for Warnings.
func (c *Config) note(format string, args ...any) { c.notes += fmt.Sprintf(format, args...) + "\n" }

func (c *Config) clusterWarnings() []string {
	if c.HA == nil {
		return c.singleNodeWarnings()
	}
	var warnings []string
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	if n := len(c.HA.Nodes); n%2 == 0 {
		warn("AYDER_HA_NODES has %d nodes: an even number tolerates no more failures than %d would", n, n-1)
	}
	if n := c.HA.WriteConcern; n > 1 && n < c.HA.majority() {
		warn("AYDER_HA_WRITE_CONCERN=%d is more than 1 but less than a majority: using %d", n, c.HA.majority())
	}
	if !c.HATLS && (c.HATLSCA != "" || c.HATLSCert != "" || c.HATLSKey != "") {
		warn("AYDER_HA_TLS is off: AYDER_HA_TLS_CA, AYDER_HA_TLS_CERT and AYDER_HA_TLS_KEY are not used")
	}
	if !c.HATLS && !isLoopback(c.HA.Self().Host) {
		warn("AYDER_HA_TLS is off: anyone who can reach port %d can read and change everything", c.HA.Self().RaftPort)
	}
	if ids := c.withoutHTTPS(); ids != "" {
		warn("AYDER_HA_NODES has no https_port for %s: TLS clients cannot be redirected there when it is the leader",
			ids)
	}
	if c.HABootstrapLeader && c.HAFounder != "" && c.HAFounder != c.HANodeID {
		warn("AYDER_HA_BOOTSTRAP_LEADER is on, but AYDER_HA_FOUNDER is %s: both nodes may create a cluster",
			c.HAFounder)
	}
	for _, n := range c.HA.Nodes {
		if n.Priority >= unprivilegedPortMin && n.Priority <= portMax && !strings.Contains(c.HANodes, n.String()) {
			warn("AYDER_HA_NODES: %d is the priority of %s, and its http_port is %d; give that port after the priority",
				n.Priority, n.ID, n.HTTPPort)
		}
	}
	if c.HADedicatedWorker {
		warn("AYDER_HA_DEDICATED_WORKER is accepted and ignored: replication never runs on the event loops")
	}
	return warnings
}

// withoutHTTPS names the nodes to which clients that came over TLS cannot be redirected, if any can come.
func (c *Config) withoutHTTPS() string {
	if c.TLSCert == "" {
		return ""
	}
	var lacking []HANode
	for _, n := range c.HA.Nodes {
		if n.HTTPSPort == 0 {
			lacking = append(lacking, n)
		}
	}
	return idsOf(lacking)
}

// singleNodeWarnings warns about cluster settings on a single node.
func (c *Config) singleNodeWarnings() []string {
	if c.clusterGiven == "" || c.HAEnabled {
		return nil
	}
	return []string{
		fmt.Sprintf("AYDER_HA_ENABLED is off, so this is a single node: these settings have no effect: %s",
			c.clusterGiven),
	}
}
