// Package cluster is the one way to run a cluster of ayder in tests, tools and benchmarks. A Cluster gives nodes their
// addresses and settings, starts them and finds the leader; a Client follows that leader through failovers; and a
// Fixture does both for a test. The nodes are processes, unless servertest has replaced Cluster.Launcher.
//
// Among processes on a loaded machine, elections also happen when nobody meant them to. So everything here that writes
// goes to any node, follows redirects, and tries again with an idempotency key until it is answered.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// Server is a node while it runs, and after it has ended.
type Server interface {
	Alive() bool
	// Stop asks it to end, and waits. It is an error if it does not end well.
	Stop() error
	// Kill ends it at once. Killing one that has ended is fine.
	Kill() error
	// Log is the end of its output.
	Log() string
}

// Node is one member. Its fields take effect at its next start.
type Node struct {
	ID, Host           string
	RaftPort, HTTPPort int
	HTTPSPort          int // that the node list names; 0: none
	Priority           int
	Bootstrap          bool    // as in a deployment, the first node has that flag at every start
	Members            []*Node // that its node list names, itself included; none: it is a single server

	// Options are the remaining settings. Their variables override those that follow from the fields above.
	Options proc.Options
	Server  Server // of its latest start; nil before the first
}

// Addr is host:port for clients.
func (n *Node) Addr() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.HTTPPort)) }

// RaftAddr is host:port for the other nodes.
func (n *Node) RaftAddr() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.RaftPort)) }

// Running reports whether the node has been started and has not ended since.
func (n *Node) Running() bool { return n.Server != nil && n.Server.Alive() }

// Process is the Server of a node that runs as a process.
func (n *Node) Process() *proc.Server { return n.Server.(*proc.Server) }

// Settings are the node's Options, complete. The variables have the prefix that every release reads.
func (n *Node) Settings() proc.Options {
	var list []string
	for _, m := range n.Members {
		entry := fmt.Sprintf("%s:%s:%d:%d", m.ID, m.RaftAddr(), m.Priority, m.HTTPPort)
		if m.HTTPSPort != 0 {
			entry += ":" + strconv.Itoa(m.HTTPSPort)
		}
		list = append(list, entry)
	}
	env := []string{"RF_HA_ENABLED=1", "RF_HA_NODE_ID=" + n.ID, "RF_HA_NODES=" + strings.Join(list, ",")}
	if n.Bootstrap {
		env = append(env, "RF_HA_BOOTSTRAP_LEADER=1")
	}
	if len(n.Members) == 0 {
		env = nil
	}
	o := n.Options
	o.Host = n.Host
	o.Port = n.HTTPPort
	o.Env = append(env, o.Env...)
	return o
}

// UseTLS has the node speak TLS with the others, with the files that "ayder certs" has made in dir.
func (n *Node) UseTLS(dir string) {
	file := filepath.Join(dir, n.ID)
	n.Options.Env = append(n.Options.Env, "RF_HA_TLS=1", "RF_HA_TLS_CA="+filepath.Join(dir, "ca.crt"),
		"RF_HA_TLS_CERT="+file+".crt", "RF_HA_TLS_KEY="+file+".key")
}

// FreshPorts moves the node to free loopback ports.
func (n *Node) FreshPorts() error {
	port, err := testkit.FreePorts(2)
	n.RaftPort, n.HTTPPort = port, port+1
	return err
}

// Cluster is a set of nodes.
type Cluster struct {
	Nodes    []*Node
	Launcher func(*Node) (Server, error)                // starts a node, and does not wait for it
	Dial     func(addr string) (*testkit.Client, error) // opens every connection to a node

	mu sync.Mutex // see Change
}

// New prepares the nodes n1, n2, … by falling priority, on free loopback ports, and starts none. o is what they have
// in common; their data directories are below o.Dir.
func New(nodes int, o proc.Options) (*Cluster, error) {
	c := &Cluster{Launcher: launchProcess, Dial: testkit.Dial}
	for i := range nodes {
		n := &Node{ID: "n" + strconv.Itoa(i+1), Host: testkit.Loopback, Priority: 10 * (nodes - i), Bootstrap: i == 0}
		n.Options = o
		n.Options.Dir = filepath.Join(o.Dir, n.ID)
		n.Options.Args, n.Options.Env = slices.Clone(o.Args), slices.Clone(o.Env)
		if err := n.FreshPorts(); err != nil {
			return nil, err
		}
		c.Nodes = append(c.Nodes, n)
	}
	Introduce(c.Nodes...)
	return c, nil
}

// Introduce gives each of the nodes a node list that names exactly these.
func Introduce(nodes ...*Node) {
	nodes = slices.Clone(nodes)
	for _, n := range nodes {
		n.Members = nodes
	}
}

func launchProcess(n *Node) (Server, error) { return proc.Launch(n.Settings()) }

// Change runs f, which may change Nodes and their addresses, while Clients are in use.
func (c *Cluster) Change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// Addrs are where clients find the nodes, whether or not they run.
func (c *Cluster) Addrs() (addrs []string) {
	c.Change(func() {
		for _, n := range c.Nodes {
			addrs = append(addrs, n.Addr())
		}
	})
	return addrs
}

// Others are all nodes but one.
func (c *Cluster) Others(than *Node) []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return n == than })
}

// Launch starts a node and does not wait.
func (c *Cluster) Launch(n *Node) error {
	s, err := c.Launcher(n)
	if err != nil {
		return fmt.Errorf("start %s: %w", n.ID, err)
	}
	n.Server = s
	return nil
}

// Boot starts nodes and waits until they are ready.
func (c *Cluster) Boot(ctx context.Context, nodes ...*Node) error {
	for _, n := range nodes {
		if err := c.Launch(n); err != nil {
			return err
		}
	}
	return c.AwaitReady(ctx, nodes...)
}

// AwaitReady waits until the nodes are ready, or lack nothing but disk space.
func (c *Cluster) AwaitReady(ctx context.Context, nodes ...*Node) error {
	for _, n := range nodes {
		err := testkit.Poll(ctx, func() bool { return !n.Running() || testkit.IsReady(c.Ask(n, "GET", "/ready", nil)) })
		if err == nil && !n.Running() {
			err = proc.ErrEnded
		}
		if err != nil {
			return fmt.Errorf("%s is not ready: %w\n%s", n.ID, err, testkit.Excerpt(n.Server.Log()))
		}
	}
	return nil
}

// Ask sends one request to one node, over a connection of its own.
func (c *Cluster) Ask(n *Node, method, target string, body []byte) (testkit.Response, error) {
	return c.ask(n.Addr(), testkit.HangGuard, "", method, target, body)
}

// Kill kills every node that has been started.
func (c *Cluster) Kill() (err error) {
	for _, n := range c.Nodes {
		if n.Server != nil {
			err = errors.Join(err, n.Server.Kill())
		}
	}
	return err
}
