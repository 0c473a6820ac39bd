// Package netns gives the nodes of a cluster a real network that can be cut. It needs Linux and root.
package netns

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// Network is a network that can be cut. Every node has its own network namespace, and all are joined by one more,
// where a router forwards between them and where the clients are:
//
//	           router: 10.77.1.1  10.77.2.1  10.77.3.1      clients dial from here
//	                       |          |          |
//	nodes:             10.77.1.2  10.77.2.2  10.77.3.2
//
// A direction between two nodes is closed by a policy rule of the router, "from A to B blackhole": packets vanish
// without an answer, as on a broken line, while connections stay open on both sides, and the other direction goes on.
// Nothing but iproute2 and nsenter is needed for it; nft, iptables and tc are not.
//
// The namespaces have no names. Open files of this process hold them, so the kernel removes them, with their
// interfaces, when it ends, however it ends. Go moves goroutines between threads and a namespace belongs to a thread;
// so whatever enters one does so on a thread that is discarded afterwards.
type Network struct {
	router *os.File
	nodes  []*os.File

	mu     sync.Mutex
	closed []Link // what is cut
}

// Link is a direction between two nodes, which are counted from 0.
type Link struct{ From, To int }

// New makes a network for so many nodes.
func New(nodes int) (*Network, error) {
	for _, tool := range []string{"ip", "nsenter"} {
		if _, err := exec.LookPath(tool); err != nil {
			return nil, fmt.Errorf("network namespaces need %s (packages iproute2, util-linux): %w", tool, err)
		}
	}
	n := &Network{}
	err := n.build(nodes)
	if err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (n *Network) build(nodes int) (err error) {
	if n.router, err = newNamespace(); err != nil {
		return err
	}
	if err := within(n.router, forward); err != nil {
		return err
	}
	if err := ip(n.router, "link set lo up"); err != nil {
		return err
	}
	for i := range nodes {
		ns, err := newNamespace()
		if err != nil {
			return err
		}
		n.nodes = append(n.nodes, ns)
		if err := n.join(i); err != nil {
			return err
		}
	}
	return nil
}

// join lays the line between a node and the router.
func (n *Network) join(node int) error {
	number := node + 1
	err := ip(
		n.router,
		fmt.Sprintf("link add n%d type veth peer name eth0 netns %s", number, path(n.nodes[node])),
		fmt.Sprintf("addr add 10.77.%d.1/24 dev n%d", number, number),
		fmt.Sprintf("link set n%d up", number),
	)
	if err != nil {
		return err
	}
	return ip(
		n.nodes[node],
		"link set lo up",
		fmt.Sprintf("addr add %s/24 dev eth0", host(node)),
		"link set eth0 up",
		fmt.Sprintf("route add default via 10.77.%d.1", number),
	)
}

func host(node int) string { return fmt.Sprintf("10.77.%d.2", node+1) }

// Place gives a node its address, and the command that starts it there.
func (n *Network) Place(node int, at *cluster.Node) {
	at.Host = host(node)
	at.RaftPort = 7000
	at.HTTPPort = 1109
	at.Options.Wrap = enter(n.nodes[node])
}

// Client returns the words that make a command run where the clients are.
func (n *Network) Client() []string { return enter(n.router) }

// Received is how many bytes have reached a node so far, with the headers of their packets.
func (n *Network) Received(node int) (bytes int64, err error) {
	err = within(n.nodes[node], func() error {
		table, err := os.ReadFile("/proc/thread-self/net/dev")
		if err == nil {
			_, counters, _ := strings.Cut(string(table), "eth0:")
			_, err = fmt.Sscan(counters, &bytes)
		}
		return err
	})
	return bytes, err
}

// Dial makes the socket in the router's namespace; it stays there.
func (n *Network) Dial(address string) (c *testkit.Client, err error) {
	err = within(n.router, func() error {
		c, err = testkit.Dial(address)
		return err
	})
	return c, err
}

// Cut drops what goes along these links, and nothing else any more. It replaces the rules one by one, so there is no
// moment at which other packets have no way to go.
func (n *Network) Cut(links []Link) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	var changes []string
	for _, l := range n.closed {
		changes = append(changes, "rule del "+blackhole(l))
	}
	for _, l := range links {
		changes = append(changes, "rule add "+blackhole(l))
	}
	n.closed = links
	return ip(n.router, changes...)
}

func blackhole(l Link) string {
	return fmt.Sprintf("from %s to %s priority 100 blackhole", host(l.From), host(l.To))
}

// Close removes the network, once its processes have ended.
func (n *Network) Close() error {
	var errs []error
	for _, f := range append(n.nodes, n.router) {
		if f != nil {
			errs = append(errs, f.Close())
		}
	}
	return errors.Join(errs...)
}

// forward makes the namespace of this thread a router.
func forward() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644) }

// path names a namespace for other processes as long as this one lives.
func path(ns *os.File) string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), ns.Fd()) }

func enter(ns *os.File) []string { return []string{"nsenter", "--net=" + path(ns), "--"} }

// ip runs commands of ip(8) in a namespace, in one go.
func ip(ns *os.File, commands ...string) error {
	words := append(enter(ns), "ip", "-batch", "-")
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n"))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(commands, "; "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
