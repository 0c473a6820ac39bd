package main

import (
	"fmt"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/netns"
)

// network says where nodes live, how to start a process there and how to reach it. There are two: namespaces, where
// what one node sends to another can be dropped (package netns), and the loopback interface, where it cannot.
type network interface {
	place(node int, n *cluster.Node)              // gives a node its address, and the command that starts it there
	dial(address string) (*testkit.Client, error) // from where the clients are
	cut(links []link) error                       // drops what goes along these links, and nothing else any more
	faults() []faultKind                          // what cut can be used for
	close() error
}

// loopback is a network of ports on 127.0.0.1.
type loopback struct{}

func (loopback) place(int, *cluster.Node)                     {}
func (loopback) dial(address string) (*testkit.Client, error) { return testkit.Dial(address) }
func (loopback) cut([]link) error                             { return nil }
func (loopback) faults() []faultKind                          { return nil }
func (loopback) close() error                                 { return nil }

// namespaces is a network that can be cut.
type namespaces struct{ *netns.Network }

func newNamespaces(nodes int) (network, error) {
	n, err := netns.New(nodes)
	if err != nil {
		return nil, fmt.Errorf("%w; -netns=false does without namespaces", err)
	}
	return namespaces{n}, nil
}

func (n namespaces) place(node int, at *cluster.Node)             { n.Place(node, at) }
func (n namespaces) dial(address string) (*testkit.Client, error) { return n.Dial(address) }
func (n namespaces) faults() []faultKind                          { return networkFaults }
func (n namespaces) close() error                                 { return n.Close() }

func (n namespaces) cut(links []link) error {
	var all []netns.Link
	for _, l := range links {
		all = append(all, netns.Link{From: l.from, To: l.to})
	}
	return n.Cut(all)
}
