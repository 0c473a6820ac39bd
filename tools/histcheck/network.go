package main

import (
	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// network says where nodes live, how to start a process there and how to reach it. There are two: namespaces, where
// what one node sends to another can be dropped (netns_linux.go), and the loopback interface, where it cannot.
type network interface {
	endpoint(node int) proc.Node
	wrap(node int) []string                       // words before a command that is to run as this node
	dial(address string) (*testkit.Client, error) // from where the clients are
	cut(links []link) error                       // drops what goes along these links, and nothing else any more
	faults() []faultKind                          // what cut can be used for
	close() error
}

// loopback is a network of ports on 127.0.0.1.
type loopback proc.Cluster

func newLoopback(nodes int) (loopback, error) {
	c, err := proc.LocalCluster(nodes)
	return loopback(c), err
}

func (l loopback) endpoint(node int) proc.Node                { return l[node] }
func (loopback) wrap(int) []string                            { return nil }
func (loopback) dial(address string) (*testkit.Client, error) { return testkit.Dial(address) }
func (loopback) cut([]link) error                             { return nil }
func (loopback) faults() []faultKind                          { return nil }
func (loopback) close() error                                 { return nil }
