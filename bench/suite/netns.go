package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"

	"ayder/bench/peers"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/netns"
	"ayder/test/testkit/proc"
)

// netnsCluster is a cluster whose nodes each have a network namespace, so that their lines can be cut and counted.
type netnsCluster struct {
	*group
	network *netns.Network
	kafka   []string // the nodes' addresses for Kafka's clients
}

// withNetnsCluster runs such a cluster on new data for as long as use takes. Its leader changes only when it must.
func (l *lab) withNetnsCluster(name string, use func(*netnsCluster) error) (err error) {
	network, err := netns.New(clusterNodes)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, network.Close()) }()
	dir, err := os.MkdirTemp(l.work, name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	o := proc.Options{Bin: l.ayder, Dir: dir, Args: slices.Concat(l.nodeFlags, []string{cluster.IgnorePriorities})}
	c, err := peers.AyderCluster(name, clusterNodes, o, l.out)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Kill()) }()
	a := &netnsCluster{group: &group{Cluster: c}, network: network}
	c.Dial = network.Dial
	for i, n := range c.Nodes {
		network.Place(i, n)
		a.kafka = append(a.kafka, net.JoinHostPort(n.Host, "9092"))
		n.Options.Args = append(n.Options.Args, "--kafka-listen", a.kafka[i])
		n.Options.Env = append(n.Options.Env, "AYDER_BEARER_TOKENS=dev")
	}
	if err := a.boot(l.ctx, c.Nodes...); err != nil {
		return err
	}
	return use(a)
}

// isolate cuts a node off from the others, in both directions. Its clients still reach it.
func (a *netnsCluster) isolate(n *cluster.Node) error {
	var links []netns.Link
	for _, other := range a.Others(n) {
		from, to := slices.Index(a.Nodes, n), slices.Index(a.Nodes, other)
		links = append(links, netns.Link{From: from, To: to}, netns.Link{From: to, To: from})
	}
	return a.network.Cut(links)
}

// post sends a request to whichever node takes it.
func (l *lab) post(c *cluster.Client, target string, body []byte) error {
	r, err := c.Do(l.ctx, "POST", target, body)
	if err := testkit.Succeeded(r, err); err != nil {
		return fmt.Errorf("%s: %w", target, err)
	}
	return nil
}

// createTopic makes a topic of one partition. 0 is no limit.
func (l *lab) createTopic(a *netnsCluster, name string, maxBytes int) error {
	settings := fmt.Appendf(nil, `{"name":%q,"partitions":1,"max_bytes":%d}`, name, maxBytes)
	return l.post(a.NewClient(0), "/broker/topics", settings)
}
