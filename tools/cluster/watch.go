package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"ayder/test/testkit/cluster"
)

const (
	pollEvery  = 250 * time.Millisecond
	askTimeout = 2 * time.Second // for one node's answer
)

// watcher prints changes: a node that has exited, or a new leader. The cluster is up once it has its first leader.
type watcher struct {
	*cluster.Cluster
	o   *options
	out io.Writer

	leader *cluster.Node
	term   uint64
	up     bool // the addresses are printed
	gone   map[*cluster.Node]bool
}

var errAllGone = errors.New("all nodes have ended")

// watch returns at a signal, or with an error when no node is left, or when one ended before the cluster was up.
func (w *watcher) watch(signals <-chan os.Signal) error {
	w.gone = make(map[*cluster.Node]bool)
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	for {
		if err := w.look(); err != nil {
			return err
		}
		select {
		case <-signals:
			return nil
		case <-tick.C:
		}
	}
}

// look prints what has changed since the last time.
func (w *watcher) look() error {
	for _, m := range w.Nodes {
		if m.Running() || w.gone[m] {
			continue
		}
		w.gone[m] = true
		fmt.Fprintf(w.out, "%s (pid %d) has ended: %s; it said last:\n%s\n",
			m.ID, m.Process().Pid(), m.Process().State(), logTail(m))
		switch {
		case len(w.gone) == len(w.Nodes):
			return errAllGone
		case !w.up:
			return fmt.Errorf("%s ended before the cluster was up", m.ID)
		}
	}
	leader, status := w.FindLeader(askTimeout)
	term := status.Term
	if leader == w.leader && term == w.term {
		return nil
	}
	w.leader, w.term = leader, term
	switch {
	case leader == nil:
		fmt.Fprintln(w.out, "no node leads")
	case !w.up:
		w.up = true
		w.introduce()
	default:
		fmt.Fprintf(w.out, "%s leads, term %d\n", leader.ID, term)
	}
	return nil
}

// introduce says where everything is, once there is a leader.
func (w *watcher) introduce() {
	security := "mutual TLS between the nodes"
	if !w.o.tls {
		security = "no TLS between the nodes"
	}
	fmt.Fprintf(w.out, "%d nodes, %s, token dev; data and logs in %s\n\n", len(w.Nodes), security, w.o.dir)
	for _, m := range w.Nodes {
		role := ""
		if m == w.leader {
			role = fmt.Sprintf("  leads, term %d", w.term)
		}
		fmt.Fprintf(w.out, "  %s  http://%s  raft %s  pid %d%s\n",
			m.ID, m.Addr(), m.RaftAddr(), m.Process().Pid(), role)
	}
	fmt.Fprintf(w.out, `
write through any node (a follower forwards to the leader), read from any:

  curl -s --location-trusted -H 'Authorization: Bearer dev' --data hello 'http://%[1]s/broker/topics/greetings/produce?partition=0'
  curl -s -H 'Authorization: Bearer dev' 'http://%[1]s/broker/consume/greetings/readers/0'
  curl -s -H 'Authorization: Bearer dev' -H 'Accept: application/json' 'http://%[1]s/metrics_ha'

kill -9 %[2]d shows what happens when the leader dies; ^C ends all
`, w.Nodes[len(w.Nodes)-1].Addr(), w.leader.Process().Pid())
}
