//go:build sim

package simulation

import (
	"fmt"
	"math"
	"slices"
	"time"

	"ayder/client"
	"ayder/test/testkit/sim"
)

// The ports of the sites' first nodes.
const (
	mainPort    = 7001
	centrePort  = 8001
	otherPort   = 9001 // of a server that serves what was restored
	copyPort    = 9011 // of a copy that runs beside its original
	proxyPort   = 9200 // in front of the centre
	gatewayPort = 9300 // in front of the main site
	hooksPort   = 9100 // of the receiver of pushes
)

// site is a cluster or a single server.
type site struct {
	*world
	prefix   string // of its nodes' names
	port     int
	founders []*node // whose addresses programs know
	members  []*node
	extra    *node // that joins and leaves; nil until it first does

	index   uint64           // the highest that any node has applied since the last fork
	checked uint64           // up to which checkDisks has nothing to do; the maximum while the site starts
	settled uint64           // the index by which all was set up; no fork goes back further
	forks   []fork           // oldest first
	onFork  []func()         // called while all nodes are down
	saved   func(again bool) // goes back to where the last fork did, once more; or nil

	repaired bool // which may have brought back what a removed tombstone hid, as the manual warns

	// From the first restart on, nodes start as a later release. So the cluster's version rises amid the faults.
	upgrading bool
}

// fork is where a restore, or a directory that was copied back, has ended a site's history.
type fork struct {
	at    time.Time
	index uint64 // that is kept at least
	again bool   // it has taken back an earlier fork
}

// receipt says when a write was acknowledged. With the forks, that decides whether it must still be there.
type receipt struct {
	forks int    // before the write was sent
	index uint64 // at least the write's; 0 unless it was acknowledged, and without a fork in between
}

func (w *world) newSite(prefix string, port, nodes int) *site {
	s := &site{world: w, prefix: prefix, port: port, checked: math.MaxUint64, settled: math.MaxUint64}
	for i := range nodes {
		s.founders = append(s.founders, s.newNode(i))
	}
	s.members = slices.Clone(s.founders)
	if port == mainPort {
		sim.Net.SetLine(sim.Current().Machine, w.roundTrip/4, w.bandwidth)
	}
	s.foundCluster()
	if !w.routed { // It would serve nothing until the other site is there.
		s.createBallastTopics()
	}
	return s
}

// foundCluster starts the nodes, of which only the first may have a log, and returns when they are a cluster.
func (s *site) foundCluster() {
	s.founders[0].founds = true
	s.startAll()
	s.founders[0].founds = false
}

func (s *site) startAll() {
	for _, n := range s.members {
		n.release()
	}
	s.awaitReady()
	s.checked = s.highestIndex()
}

func (s *site) awaitReady() {
	for _, n := range s.members {
		s.await(n.name+" is ready", n.ready)
	}
}

func (s *site) single() bool { return len(s.founders) == 1 }

// leader returns nil if no running node believes that it leads.
func (s *site) leader() *node {
	if i := slices.IndexFunc(s.members, (*node).leads); i >= 0 {
		return s.members[i]
	}
	return nil
}

// admin returns the calling process's client of the site.
func (s *site) admin() *client.Client {
	return s.ownClient(s.prefix, client.Options{RetryFor: 5 * time.Second}, s.founders...)
}

// do repeats a request of the operator until it succeeds.
func (s *site) do(method, target, body string) {
	s.await("the operator's request", func() error { return call(s.admin(), method, target, body, nil) })
}

func (s *site) createTopic(name string, partitions int) {
	s.do("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":%d}`, name, partitions))
}

func (w *world) sites() []*site {
	return slices.DeleteFunc([]*site{w.main, w.centre}, func(s *site) bool { return s == nil })
}

// noteIndexes must come before a node ends, because its last answers may still be on their way.
func (w *world) noteIndexes() {
	for _, s := range w.sites() {
		s.highestIndex()
	}
	w.tiers.checkFloors()
}

func (s *site) highestIndex() uint64 {
	for _, n := range s.members {
		if n.serving() {
			s.index = max(s.index, n.server.Broker().Applied())
		}
	}
	if s.index > s.checked && !s.single() {
		s.checked = s.index
		s.checkDisks()
	}
	return s.index
}

// checkDisks demands that what any node has applied is on a majority of disks. A breach would lose a write only if the
// right machines failed within a moment. A node that is down cannot be asked, and counts as having all.
func (s *site) checkDisks() {
	var have []string
	for _, n := range s.members {
		if !n.serving() {
			have = append(have, n.name)
		} else if status := n.server.Broker().Status(); max(status.DurableIndex, status.Lost) >= s.index {
			have = append(have, n.name)
		}
	}
	if len(have) <= len(s.founders)/2 {
		s.found("index %d is applied, and only the disks of %v may have it", s.index, have)
	}
}

// begin returns the receipt of a write that is about to be sent.
func (s *site) begin() receipt { return receipt{forks: len(s.forks)} }

func (s *site) acknowledge(r *receipt) {
	if r.forks == len(s.forks) {
		r.index = s.highestIndex()
	}
}

// keeps reports whether a write was acknowledged, and no fork can have taken it back.
func (s *site) keeps(r receipt) bool {
	return r.index > 0 && !slices.ContainsFunc(s.forks[r.forks:], func(f fork) bool { return r.index > f.index })
}

// forkedSince reports whether what was written at that time may be lost.
func (s *site) forkedSince(t time.Time) bool {
	return len(s.forks) > 0 && !s.forks[len(s.forks)-1].at.Before(t)
}

// fork tells the model that all after an index may be lost. Every node must be down.
func (s *site) fork(index uint64, again bool) {
	s.note("the history of %s goes back from index %d to %d; over an earlier fork: %v", s.prefix, s.index, index, again)
	s.forks = append(s.forks, fork{time.Now(), index, again})
	s.index, s.checked = index, math.MaxUint64
	for _, f := range s.onFork {
		f()
	}
}

// restartAtFork has a program end with the history that it knows, as its operator would.
func (s *site) restartAtFork(p *program) {
	s.onFork = append(s.onFork, func() { p.crash(false, restartPause) })
}
