package proc

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"ayder/internal/testkit"
)

// Node is the name and the addresses of a cluster's member.
type Node struct {
	ID, Host           string
	RaftPort, HTTPPort int
}

// Addr is host:port for clients.
func (n Node) Addr() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.HTTPPort)) }

// RaftAddr is host:port for the other nodes.
func (n Node) RaftAddr() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.RaftPort)) }

// TLSEnv has the node speak TLS with the others, with the files that "ayder certs" has made in dir.
func (n Node) TLSEnv(dir string) []string {
	file := filepath.Join(dir, n.ID)
	return []string{
		"RF_HA_TLS=1", "RF_HA_TLS_CA=" + filepath.Join(dir, "ca.crt"),
		"RF_HA_TLS_CERT=" + file + ".crt", "RF_HA_TLS_KEY=" + file + ".key",
	}
}

// Cluster lists nodes by falling priority. The first founds the cluster.
type Cluster []Node

// LocalCluster gives the nodes n1, n2, … free loopback ports.
func LocalCluster(nodes int) (Cluster, error) {
	c := make(Cluster, nodes)
	for i := range c {
		port, err := testkit.FreePorts(2)
		if err != nil {
			return nil, err
		}
		c[i] = Node{ID: "n" + strconv.Itoa(i+1), Host: testkit.Loopback, RaftPort: port, HTTPPort: port + 1}
	}
	return c, nil
}

// Env is the variables that make a server the node c[self]. As in a deployment, the first node has the bootstrap flag
// at every start.
func (c Cluster) Env(self int) []string {
	entries := make([]string, len(c))
	for i, n := range c {
		entries[i] = fmt.Sprintf("%s:%s:%d:%d", n.ID, n.RaftAddr(), 10*(len(c)-i), n.HTTPPort)
	}
	env := []string{"RF_HA_ENABLED=1", "RF_HA_NODE_ID=" + c[self].ID, "RF_HA_NODES=" + strings.Join(entries, ",")}
	if self == 0 {
		env = append(env, "RF_HA_BOOTSTRAP_LEADER=1")
	}
	return env
}

// Options turns what all nodes share into the options of c[self], whose data directory is below o.Dir.
func (c Cluster) Options(self int, o Options) Options {
	n := c[self]
	o.Dir, o.Host, o.Port, o.Env = filepath.Join(o.Dir, n.ID), n.Host, n.HTTPPort, append(c.Env(self), o.Env...)
	return o
}

// Leader asks all nodes at once and returns the index of the one that leads, or -1. A deposed leader may not know it
// yet, so the highest term counts. A node that does not answer in time does not lead.
func (c Cluster) Leader(dial func(addr string) (*testkit.Client, error), wait time.Duration) (leader int, term uint64) {
	terms := make([]uint64, len(c))
	var asked sync.WaitGroup
	for i, n := range c {
		asked.Go(func() {
			client, err := dial(n.Addr())
			if err != nil {
				return
			}
			defer client.Close()
			client.Timeout = wait
			if r, err := client.Get("/metrics_ha"); err == nil {
				terms[i] = leaderTerm(string(r.Body))
			}
		})
	}
	asked.Wait()
	if term = slices.Max(terms); term == 0 {
		return -1, 0
	}
	return slices.Index(terms, term), term
}

// leaderTerm is the term in which a node leads according to its /metrics_ha, 0 if it does not.
func leaderTerm(metrics string) uint64 {
	values := make(map[string]string)
	for line := range strings.Lines(metrics) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		name, _, _ = strings.Cut(name, "{")
		values[name] = value
	}
	term, err := strconv.ParseUint(values["ramforge_ha_term"], 10, 64)
	if err != nil || values["ramforge_ha_role"] != "0" {
		return 0
	}
	return term
}
