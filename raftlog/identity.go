package raftlog

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
)

// identity guards against a node that has been replaced or wiped. A cluster gets an id when it is created, and so does
// a data directory: its incarnation. Both are in every hello.
//
//   - A node of another cluster is refused, and so is a second node under the same id.
//   - An emptied directory has lost the votes and entries that its node acknowledged, and could form a majority without
//     them. Nodes that know the old incarnation refuse the new one until the node is removed and added again. Nodes
//     share the incarnations they know, so a leader need not have met the old one; a node that was away trusts one with
//     a later configuration.
//   - A node without a cluster votes only for the founder, and joins the cluster whose leader sends its first entries.
//     So an emptied node cannot vote before a leader has checked it.
type identity struct {
	o         *Options
	stable    *stable
	isMember  func(raft.ServerID) bool      // in raft's latest configuration
	elsewhere func(*transport.Hello) bool   // a node of that id answers at another address
	peers     func() []transport.PeerStatus // those that the transport has met

	cluster atomic.Pointer[[16]byte] // zero: none yet
	offered atomic.Pointer[[16]byte] // the cluster of the peers met before that
	founder atomic.Pointer[string]   // id of the peer that founds it, if it is not there yet
	removed atomic.Bool              // a peer's later configuration lacks this node; no leader was heard since
}

// load takes over what the state says.
func (i *identity) load() {
	id := idBytes(i.stable.get().Cluster)
	i.cluster.Store(&id)
}

// clusterID is zero until this node has founded or joined a cluster.
func (i *identity) clusterID() [16]byte { return *i.cluster.Load() }

func (i *identity) isRemoved() bool { return i.removed.Load() }

// noteLeader notes that a leader was heard, so this node is a member.
func (i *identity) noteLeader() {
	if i.removed.Load() {
		i.removed.Store(false)
	}
}

// check judges a peer by what it says.
func (i *identity) check(peer transport.Hello) error {
	none := [16]byte{}
	ours := i.clusterID()
	switch {
	case peer.NodeID == i.o.NodeID:
		return fmt.Errorf("a peer calls itself %q, which is this node", peer.NodeID)
	case ours != none && peer.Cluster != none && ours != peer.Cluster:
		return otherClusterError(&peer)
	case i.elsewhere(&peer):
		return fmt.Errorf("node %q responds at an address other than %s: "+
			"if it runs on a copy of that node's directory, stop it", peer.NodeID, peer.RaftAddr)
	case ours == none && peer.Cluster != none:
		i.noteCluster(&peer)
	case ours != none:
		return i.checkIncarnation(&peer)
	}
	return nil
}

func otherClusterError(peer *transport.Hello) error {
	return fmt.Errorf("node %q belongs to another cluster; if its directory was emptied by mistake, remove it here, "+
		"start it empty without AYDER_HA_BOOTSTRAP_LEADER or AYDER_HA_FOUNDER, and add it again", peer.NodeID)
}

// recheck judges a peer by its cluster whenever it asks for something. A node that belongs nowhere will join the one
// whose entries it takes.
func (i *identity) recheck(peer *transport.Hello, entries bool) error {
	ours, none := i.clusterID(), [16]byte{}
	switch {
	case peer.Cluster == none || peer.Cluster == ours:
	case ours != none:
		return otherClusterError(peer)
	case entries:
		cluster := peer.Cluster
		i.offered.Store(&cluster)
	}
	return nil
}

// noteCluster notes a cluster that this node may come to belong to. One that is being founded does not count beside one
// that there is.
func (i *identity) noteCluster(peer *transport.Hello) {
	offered := i.offered.Load()
	another := offered != nil && *offered != peer.Cluster
	switch founder := i.founder.Load(); {
	case peer.Founding && (!another || founder != nil):
		i.founder.Store(&peer.NodeID)
	case peer.Founding:
		return
	case another:
		i.founder.Store(nil)
	}
	i.offered.Store(&peer.Cluster)
}

// checkIncarnation compares a peer's incarnation with the one that is known, and remembers what is new.
func (i *identity) checkIncarnation(peer *transport.Hello) error {
	s := i.stable.get()
	here, there := s.newestConfiguration(), uint64(0)
	if peer.Cluster == idBytes(s.Cluster) {
		there = peer.Configuration
	}
	isSelf := func(m transport.Incarnation) bool { return m.ID == i.o.NodeID }
	if there > here && !slices.ContainsFunc(peer.Members, isSelf) {
		i.removed.Store(true)
	}
	known, own := s.Peers[peer.NodeID], fmt.Sprintf("%x", peer.Incarnation)
	if known == "" && peer.Founding && peer.Cluster == [16]byte{} {
		return nil // it only asks
	}
	if known == "" || known == own || there > here {
		return i.saveIncarnations(&s, peer, there >= here)
	}
	return fmt.Errorf("node %q has come back with a different data directory and has lost what it acknowledged: "+
		"remove it from the cluster and add it again (POST /ha/membership/remove, add)", peer.NodeID)
}

// saveIncarnations notes a peer's incarnation, and, if its word counts, those of members that this node has not met.
func (i *identity) saveIncarnations(s *state, peer *transport.Hello, counts bool) error {
	learned := map[string]string{peer.NodeID: fmt.Sprintf("%x", peer.Incarnation)}
	if counts {
		for _, m := range peer.Members {
			if s.Peers[m.ID] == "" && m.ID != i.o.NodeID && m.ID != peer.NodeID {
				learned[m.ID] = fmt.Sprintf("%x", m.Dir)
			}
		}
	}
	maps.DeleteFunc(learned, func(id, dir string) bool {
		return s.Peers[id] == dir || (!s.hasMember(id) && !i.isMember(raft.ServerID(id)))
	})
	if len(learned) == 0 {
		return nil
	}
	return i.stable.change(func(s *state) { maps.Copy(s.Peers, learned) })
}

// adopt takes over the incarnations that a leader knows, before an install skips to its configuration at an index. A
// member may have been removed and added again on the way, and would be refused for ever by the one known here.
func (i *identity) adopt(leader string, known map[string]string, configuration uint64) error {
	if s := i.stable.get(); len(known) == 0 || configuration <= s.newestConfiguration() {
		return nil
	}
	return i.stable.change(func(s *state) {
		maps.DeleteFunc(s.Peers, func(id, _ string) bool { return id != leader })
		maps.Copy(s.Peers, known)
		delete(s.Peers, i.o.NodeID)
	})
}

// mayVote refuses a vote of a node that belongs to no cluster, unless the candidate is founding one.
func (i *identity) mayVote(candidate string) error {
	if i.clusterID() != [16]byte{} {
		return nil
	}
	if founder := i.founder.Load(); founder != nil && *founder == candidate {
		return nil
	}
	return fmt.Errorf("raftlog: no vote for %s: this node has not heard from a leader yet", candidate)
}

// join makes this node one of the cluster whose leader has sent it entries or files.
func (i *identity) join() error {
	offered := i.offered.Load()
	if offered == nil || i.clusterID() != [16]byte{} {
		return nil
	}
	if err := i.stable.change(func(s *state) { s.Cluster = fmt.Sprintf("%x", *offered) }); err != nil {
		return err
	}
	i.cluster.Store(offered)
	for _, p := range i.peers() { // they were met when this node had no say
		if p.Hello.Cluster == *offered {
			if err := i.checkIncarnation(&p.Hello); err != nil {
				return err
			}
		}
	}
	i.o.Logger.Info("joined a cluster", "node", i.o.NodeID, "cluster", fmt.Sprintf("%x", *offered))
	return nil
}

// hello is what this node says of itself.
func (n *Node) hello() transport.Hello {
	p, s := n.peers.peer(n.o.NodeID), n.stable.get()
	h := transport.Hello{
		Cluster: n.identity.clusterID(), Incarnation: idBytes(s.Incarnation), Founding: s.Founding,
		NodeID: p.ID, RaftAddr: p.RaftAddr, HTTPAddr: p.HTTPAddr,
		HTTPSAddr: p.HTTPSAddr, Priority: p.Priority, Version: transport.VersionMajor<<16 | uint32(n.o.Version),
		KafkaAddr: p.KafkaAddr, KafkaTLSAddr: p.KafkaTLSAddr, KafkaInternalAddr: p.KafkaInternalAddr,
		KafkaRack: p.KafkaRack,
		Times:     n.leases.times(), ClockMs: n.clockSkew.nowMs(), Configuration: s.newestConfiguration(),
	}
	for _, id := range slices.Sorted(maps.Keys(s.Peers)) {
		h.Members = append(h.Members, transport.Incarnation{ID: id, Dir: idBytes(s.Peers[id])})
	}
	return h
}

// recheck judges an accepted peer again before each request, in either direction. So a node gets no entry that it
// cannot apply, even if the cluster's version has risen since its hello.
func (n *Node) recheck(peer *transport.Hello, entries bool) error {
	if err := n.checkVersion(peer); err != nil {
		return err
	}
	return n.identity.recheck(peer, entries)
}

// accept checks a peer's version and identity, and then takes over what its hello says.
func (n *Node) accept(peer transport.Hello) error {
	if err := n.checkVersion(&peer); err != nil {
		return err
	}
	if err := n.identity.check(peer); err != nil {
		return err
	}
	n.leases.observe(peer)
	n.peers.update(&peer)
	return nil
}

// mayVote refuses the votes that identity does, and this node's for itself as long as its log lacks what it had. The
// candidate is an id, or this node's address.
func (n *Node) mayVote(candidate string) error {
	if candidate == n.peers.peer(n.o.NodeID).RaftAddr {
		if err := n.healing.mayCampaign(); err != nil {
			return err
		}
	}
	return n.identity.mayVote(candidate)
}
