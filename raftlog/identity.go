package raftlog

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// identity guards against a node that is not what it was. A cluster gets an id when it is founded, and so does a data
// directory: its incarnation. Both are in every hello.
//
//   - A node of another cluster is refused, and so is a second node under the same id.
//   - An emptied directory has forgotten votes and entries that its node confirmed, and could make a majority without
//     them. Nodes that know the old incarnation refuse the new one until the node is removed and added again. They tell
//     each other what they know, so a leader need not have met it; one that was away believes a node with a later
//     configuration.
//   - A node without a cluster votes only for the founder, and joins the cluster whose leader sends its first entries.
//     So an emptied node cannot vote before a leader has checked it.
type identity struct {
	cluster atomic.Pointer[[16]byte] // zero: none yet
	offered atomic.Pointer[[16]byte] // the cluster of the peers met before that
	founder atomic.Pointer[string]   // id of the peer that founds it, if it is not there yet
	removed atomic.Bool              // a peer's later configuration lacks this node; no leader was heard since
}

// identify takes over what the state says.
func (n *Node) identify() {
	id := idBytes(n.stable.get().Cluster)
	n.identity.cluster.Store(&id)
	n.stable.mayVote, n.stable.fatal = n.mayVote, n.fatal
}

// hello is what this node says of itself.
func (n *Node) hello() hello {
	p, s := n.peer(n.o.NodeID), n.stable.get()
	h := hello{
		Cluster: *n.identity.cluster.Load(), Incarnation: idBytes(s.Incarnation), Founding: s.Founding,
		NodeID: p.ID, RaftAddr: p.RaftAddr, HTTPAddr: p.HTTPAddr,
		HTTPSAddr: p.HTTPSAddr, Priority: p.Priority, Version: protocolVersion,
		Times: n.leases.times(), ClockMs: uint64(time.Now().UnixMilli()), Configuration: s.newestConfiguration(),
	}
	for _, id := range slices.Sorted(maps.Keys(s.Peers)) {
		h.Members = append(h.Members, incarnation{id, idBytes(s.Peers[id])})
	}
	return h
}

// accept judges a peer by what it says.
func (n *Node) accept(peer hello) error {
	none := [16]byte{}
	ours := *n.identity.cluster.Load()
	switch {
	case peer.NodeID == n.o.NodeID:
		return fmt.Errorf("a peer calls itself %q, which is this node", peer.NodeID)
	case ours != none && peer.Cluster != none && ours != peer.Cluster:
		return foreign(&peer)
	case n.running() && n.transport.peerTable.elsewhere(&peer, n.o.Heartbeat):
		return fmt.Errorf("node %q answers at another address than %s: if this is a copy of its directory, "+
			"switch it off", peer.NodeID, peer.RaftAddr)
	case ours == none && peer.Cluster != none:
		n.noteCluster(&peer)
	case ours != none:
		if err := n.checkIncarnation(&peer); err != nil {
			return err
		}
	}
	n.leases.observe(peer)
	n.clocks.observe(raft.ServerID(peer.NodeID), peer.ClockMs)
	n.updatePeer(&peer)
	return nil
}

func foreign(peer *hello) error {
	return fmt.Errorf("node %q belongs to another cluster; if its directory was emptied by mistake, remove it here, "+
		"start it empty without RF_HA_BOOTSTRAP_LEADER and add it again", peer.NodeID)
}

// recheck judges a peer by its cluster whenever it asks for something. A node that belongs nowhere will join the one
// whose entries it takes.
func (n *Node) recheck(peer *hello, entries bool) error {
	ours, none := *n.identity.cluster.Load(), [16]byte{}
	switch {
	case peer.Cluster == none || peer.Cluster == ours:
	case ours != none:
		return foreign(peer)
	case entries:
		cluster := peer.Cluster
		n.identity.offered.Store(&cluster)
	}
	return nil
}

// noteCluster notes a cluster that this node may come to belong to. One that is being founded does not count beside one
// that there is.
func (n *Node) noteCluster(peer *hello) {
	offered := n.identity.offered.Load()
	another := offered != nil && *offered != peer.Cluster
	switch founder := n.identity.founder.Load(); {
	case peer.Founding && (!another || founder != nil):
		n.identity.founder.Store(&peer.NodeID)
	case peer.Founding:
		return
	case another:
		n.identity.founder.Store(nil)
	}
	n.identity.offered.Store(&peer.Cluster)
}

// updatePeer takes over what a peer says of itself. Of what its version does not say the configuration's word stands.
func (n *Node) updatePeer(h *hello) {
	p := Peer{ID: h.NodeID, RaftAddr: h.RaftAddr, HTTPAddr: h.HTTPAddr, HTTPSAddr: h.HTTPSAddr, Priority: h.Priority}
	n.mu.Lock()
	defer n.mu.Unlock()
	if h.minor() < minorHTTPS {
		p.HTTPSAddr = n.known[p.ID].HTTPSAddr
	}
	n.known[p.ID] = p
	n.minors.Store(p.ID, int(h.minor()))
}

// checkIncarnation compares a peer's incarnation with the one that is known, and remembers what is new.
func (n *Node) checkIncarnation(peer *hello) error {
	s := n.stable.get()
	here, there := s.newestConfiguration(), uint64(0)
	if peer.Cluster == idBytes(s.Cluster) {
		there = peer.Configuration
	}
	if there > here && !slices.ContainsFunc(peer.Members, func(m incarnation) bool { return m.ID == n.o.NodeID }) {
		n.identity.removed.Store(true)
	}
	known, own := s.Peers[peer.NodeID], fmt.Sprintf("%x", peer.Incarnation)
	if known == "" && peer.Founding && peer.Cluster == [16]byte{} {
		return nil // it only asks
	}
	if known == "" || known == own || there > here {
		return n.saveIncarnations(&s, peer, there >= here)
	}
	return fmt.Errorf("node %q has come back with another data directory and does not know what it had confirmed: "+
		"remove it from the cluster and add it again (POST /ha/membership/remove, add)", peer.NodeID)
}

// saveIncarnations notes a peer's incarnation, and, if its word counts, those of members that this node has not met.
func (n *Node) saveIncarnations(s *state, peer *hello, counts bool) error {
	learned := map[string]string{peer.NodeID: fmt.Sprintf("%x", peer.Incarnation)}
	if counts {
		for _, m := range peer.Members {
			if s.Peers[m.ID] == "" && m.ID != n.o.NodeID && m.ID != peer.NodeID {
				learned[m.ID] = fmt.Sprintf("%x", m.Dir)
			}
		}
	}
	maps.DeleteFunc(learned, func(id, dir string) bool {
		return s.Peers[id] == dir || !s.hasMember(id) && !n.isMember(raft.ServerID(id))
	})
	if len(learned) == 0 {
		return nil
	}
	return n.stable.change(func(s *state) { maps.Copy(s.Peers, learned) })
}

// mayVote refuses a vote of a node that belongs to no cluster, unless the candidate is founding one; and this node's
// for itself as long as its log lacks what it had. The candidate is an id, or this node's address (transport_serve.go).
func (n *Node) mayVote(candidate string) error {
	if candidate == n.peer(n.o.NodeID).RaftAddr {
		if err := n.mayCampaign(); err != nil {
			return err
		}
	}
	if *n.identity.cluster.Load() != [16]byte{} {
		return nil
	}
	if founder := n.identity.founder.Load(); founder != nil && *founder == candidate {
		return nil
	}
	return fmt.Errorf("raftlog: no vote for %s: this node has not heard from a leader yet", candidate)
}

// join makes this node one of the cluster whose leader has sent it entries or files.
func (n *Node) join() error {
	offered := n.identity.offered.Load()
	if offered == nil || *n.identity.cluster.Load() != [16]byte{} {
		return nil
	}
	if err := n.stable.change(func(s *state) { s.Cluster = fmt.Sprintf("%x", *offered) }); err != nil {
		return err
	}
	n.identity.cluster.Store(offered)
	for _, p := range n.transport.peers() { // they were met when this node had no say
		if p.Hello.Cluster == *offered {
			if err := n.checkIncarnation(&p.Hello); err != nil {
				return err
			}
		}
	}
	n.o.Logger.Info("joined a cluster", "node", n.o.NodeID, "cluster", fmt.Sprintf("%x", *offered))
	return nil
}
