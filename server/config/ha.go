package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"ayder/internal/textfile"
)

// HA is one node's cluster configuration. It is plain data, built by Resolve.
type HA struct {
	NodeID          string   // one of Nodes
	Nodes           []HANode // in the order given; distinct ids and addresses
	BootstrapLeader bool     // found the cluster if there is none yet
	WriteConcern    int      // disks that a write waits for, of as many nodes as there are by then; 0: a majority
	TLS             *HATLS   // between the nodes; nil: plain TCP
}

// HATLS names the PEM files for TLS between nodes. They were readable when the server started.
type HATLS struct {
	CA   string // certificate of the cluster's authority
	Cert string // certificate chain of this node, for both roles: server and client
	Key  string
}

// Self is this node.
func (h *HA) Self() *HANode { return find(h.Nodes, h.NodeID) }

// majority is the least number of Nodes that is more than half of them.
func (h *HA) majority() int { return len(h.Nodes)/2 + 1 }

// RaftListen is where this node listens for the others: on its own address if that is loopback, else on its port of
// every interface, because the address that others use need not be one of this machine.
func (h *HA) RaftListen() string { return listenAt(h.Self().Host, h.Self().RaftPort) }

func listenAt(host string, port int) string {
	if !isLoopback(host) {
		host = ""
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}

func find(nodes []HANode, id string) *HANode {
	for i := range nodes {
		if nodes[i].ID == id {
			return &nodes[i]
		}
	}
	return nil
}

// resolveHA makes HA from the settings, if there is a cluster.
//
// Each error names the variable to change. A setting that works but is probably unintended only gets a warning.
func (c *Config) resolveHA(files textfile.Files) error {
	if !c.HAEnabled || c.HA != nil {
		return nil
	}
	h := &HA{NodeID: c.HANodeID, BootstrapLeader: c.HABootstrapLeader || c.HAFounder == c.HANodeID}
	if err := errors.Join(c.resolveNodes(h), c.resolveHATLS(files, h), c.checkRaftTimes()); err != nil {
		return err
	}
	if err := errors.Join(c.resolveHAListen(h.Self()), c.resolveHATLSListen(h.Self())); err != nil {
		return err
	}
	c.HA = h
	return nil
}

// resolveNodes decides who is in the cluster, and what depends on their number.
func (c *Config) resolveNodes(h *HA) error {
	var faults []error
	if c.HANodeID == "" {
		faults = append(faults,
			errors.New("AYDER_HA_NODE_ID is not set: with AYDER_HA_ENABLED it must name one of AYDER_HA_NODES"))
	}
	if c.HANodes == "" {
		faults = append(faults, errors.New(
			"AYDER_HA_NODES is not set: AYDER_HA_ENABLED needs id:host:raft_port:priority[:http_port[:https_port]],…"))
		return errors.Join(faults...)
	}
	nodes, err := parseNodes(c.HANodes)
	if err != nil {
		return errors.Join(append(faults, named("AYDER_HA_NODES", err))...)
	}
	h.Nodes = nodes
	if c.HANodeID != "" && h.Self() == nil {
		faults = append(faults,
			fmt.Errorf("AYDER_HA_NODE_ID=%q: not in AYDER_HA_NODES, which has %s", c.HANodeID, idsOf(nodes)))
	}
	if c.HAFounder != "" && (&HA{NodeID: c.HAFounder, Nodes: nodes}).Self() == nil {
		faults = append(faults,
			fmt.Errorf("AYDER_HA_FOUNDER=%q: not in AYDER_HA_NODES, which has %s", c.HAFounder, idsOf(nodes)))
	}
	h.WriteConcern, err = c.writeConcern(h)
	return errors.Join(append(faults, err)...)
}

func idsOf(nodes []HANode) string {
	ids := make([]string, len(nodes))
	for i := range nodes {
		ids[i] = nodes[i].ID
	}
	return strings.Join(ids, ", ")
}

// writeConcern reads AYDER_HA_WRITE_CONCERN.
func (c *Config) writeConcern(h *HA) (n int, err error) {
	if c.HAWriteConcern == "" {
		return 0, nil
	}
	if err := number(&n, 1, len(h.Nodes)).set(c.HAWriteConcern); err != nil {
		return 0, fmt.Errorf(
			"AYDER_HA_WRITE_CONCERN=%q: %w: 1 is the leader only, %d the majority, %d all nodes of AYDER_HA_NODES",
			c.HAWriteConcern, err, h.majority(), len(h.Nodes))
	}
	return n, nil
}

// resolveHATLS requires all three files to be set and readable. A node that found out only at its first connection
// would look like one with a broken network.
func (c *Config) resolveHATLS(files textfile.Files, h *HA) error {
	if !c.HATLS {
		return nil
	}
	h.TLS = &HATLS{CA: c.HATLSCA, Cert: c.HATLSCert, Key: c.HATLSKey}
	return errors.Join(
		checkFile(files, "AYDER_HA_TLS_CA", c.HATLSCA),
		checkFile(files, "AYDER_HA_TLS_CERT", c.HATLSCert),
		checkFile(files, "AYDER_HA_TLS_KEY", c.HATLSKey),
	)
}

// checkFile reads one byte of a file.
func checkFile(files textfile.Files, variable, path string) error {
	if path == "" {
		return fmt.Errorf(
			"%s is not set: AYDER_HA_TLS needs AYDER_HA_TLS_CA, AYDER_HA_TLS_CERT and AYDER_HA_TLS_KEY", variable)
	}
	f, err := files.Open(path)
	if err != nil {
		return fmt.Errorf("%s: %w", variable, err)
	}
	defer func() { _ = f.Close() }() // nothing was written
	if _, err := f.Read(make([]byte, 1)); err != nil {
		return fmt.Errorf("%s: cannot read %s: %w", variable, path, err)
	}
	return nil
}

// checkRaftTimes enforces the order that elections need: a leader must notice that it is isolated before another can be
// elected.
func (c *Config) checkRaftTimes() error {
	var faults []error
	if c.RaftElection < c.RaftHeartbeat {
		faults = append(faults,
			fmt.Errorf("raft-election-ms (%v) is less than raft-heartbeat-ms (%v)", c.RaftElection, c.RaftHeartbeat))
	}
	if c.RaftLease > c.RaftHeartbeat {
		faults = append(faults,
			fmt.Errorf("raft-lease-ms (%v) is more than raft-heartbeat-ms (%v)", c.RaftLease, c.RaftHeartbeat))
	}
	return errors.Join(faults...)
}

// resolveHAListen makes HTTP listen on the port that AYDER_HA_NODES gives for this node.
//
// The other nodes send clients to that port, so an explicit address must match it, and it is the default otherwise. The
// same applies to HTTPS and https_port. That port may be omitted, and TLS clients are then told that they cannot reach
// this node.
func (c *Config) resolveHAListen(self *HANode) error {
	if c.Listen == "" && c.Port == 0 {
		if c.DevMode() && !c.Dev && !isLoopback(self.Host) {
			return fmt.Errorf(
				"AYDER_HA_NODES: clients must reach %s at %s, but without tokens the server listens on loopback "+
					"only; set AYDER_BEARER_TOKENS, or pass --dev to open it to anyone with the token dev",
				self.ID, self.HTTPAddr())
		}
		c.Listen = listenAt(self.Host, self.HTTPPort)
		return nil
	}
	host, port, err := splitAddress("listen", cmp.Or(c.Listen, c.addressOf(c.Port)))
	if err != nil {
		return nil // resolveListen reports it
	}
	if c.Port != 0 {
		port = strconv.Itoa(c.Port)
	}
	if port != strconv.Itoa(self.HTTPPort) {
		return fmt.Errorf("AYDER_HA_NODES: other nodes send clients of %s to http_port %d, "+
			"but HTTP is set to listen on port %s; make them equal, or omit listen and port", self.ID,
			self.HTTPPort, port)
	}
	if self.HTTPSPort != 0 { // no HTTP for others is a choice then
		return nil
	}
	variable := "AYDER_LISTEN"
	if c.Listen == "" {
		variable = "AYDER_PORT"
	}
	c.warnIfUnreachable(variable, host, self, self.HTTPPort)
	return nil
}

// resolveHATLSListen makes HTTPS listen at the port that AYDER_HA_NODES has for this node, if it has one.
func (c *Config) resolveHATLSListen(self *HANode) error {
	switch {
	case self.HTTPSPort == 0:
		return nil
	case c.TLSCert == "" || c.TLSKey == "":
		return fmt.Errorf("AYDER_HA_NODES: other nodes send clients of %s to https_port %d, "+
			"but this server has no certificate; set AYDER_TLS_CERT and AYDER_TLS_KEY, or omit the https_port",
			self.ID, self.HTTPSPort)
	case c.TLSListen == "":
		c.TLSListen = listenAt(self.Host, self.HTTPSPort)
		return nil
	}
	host, port, err := splitAddress("tls-listen", c.TLSListen)
	if err != nil {
		return nil // resolveTLS reports it
	}
	if port != strconv.Itoa(self.HTTPSPort) {
		return fmt.Errorf("AYDER_HA_NODES: other nodes send clients of %s to https_port %d, "+
			"but HTTPS is set to listen on port %s; make them equal, or omit tls-listen", self.ID,
			self.HTTPSPort, port)
	}
	c.warnIfUnreachable("AYDER_TLS_LISTEN", host, self, self.HTTPSPort)
	return nil
}
