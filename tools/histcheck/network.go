package main

import (
	"ayder/internal/testkit"
	"ayder/internal/testkit/cluster"
)

// network says where nodes live, how to start a process there and how to reach it. There are two: namespaces, where
// what one node sends to another can be dropped (netns_linux.go), and the loopback interface, where it cannot.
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
