package raftlog

import (
	"sync"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
)

// knownPeers holds the addresses, priorities and versions of all nodes, this one included. It begins with this node's
// settings, and takes over what each node says of itself.
type knownPeers struct {
	self     string
	listed   []Peer   // in the settings
	versions sync.Map // node id to the Version of its last hello

	mu    sync.Mutex
	known map[string]Peer // by id
}

func newKnownPeers(self string, listed []Peer) *knownPeers {
	r := &knownPeers{self: self, listed: listed, known: make(map[string]Peer)}
	for _, p := range listed {
		r.known[p.ID] = p
	}
	return r
}

// peer returns what is known of a node.
func (r *knownPeers) peer(id string) Peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.known[id]
	p.ID = id
	return p
}

// update takes over what a peer says of itself.
func (r *knownPeers) update(h *transport.Hello) {
	p := Peer{ID: h.NodeID, RaftAddr: h.RaftAddr, HTTPAddr: h.HTTPAddr, HTTPSAddr: h.HTTPSAddr, Priority: h.Priority}
	p.KafkaAddr = h.KafkaAddr
	p.KafkaTLSAddr = h.KafkaTLSAddr
	p.KafkaInternalAddr = h.KafkaInternalAddr
	p.KafkaRack = h.KafkaRack
	r.mu.Lock()
	defer r.mu.Unlock()
	r.known[p.ID] = p
	r.versions.Store(p.ID, Version(h.Minor()))
}

// add enters a new member, unless its addresses are known already.
func (r *knownPeers) add(p Peer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known[p.ID].HTTPAddr == "" {
		r.known[p.ID] = p
	}
}

// version returns that of a node's last hello, or 0 if there was none.
func (r *knownPeers) version(id string) Version {
	stored, _ := r.versions.Load(id)
	v, _ := stored.(Version)
	return v
}

// addressesOf returns where this node's settings have another node, and where that one says that it is.
func (r *knownPeers) addressesOf(id raft.ServerID) []string {
	listed := ""
	for _, p := range r.listed {
		if p.ID == string(id) {
			listed = p.RaftAddr
		}
	}
	return []string{listed, r.peer(string(id)).RaftAddr}
}

// rank returns this node's place in the order of priority, 0 for the best.
func (r *knownPeers) rank() int {
	mine, rank := r.peer(r.self), 0
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.known {
		if p.outranks(&mine) {
			rank++
		}
	}
	return rank
}

// rankWithout is rank if the node id does not count.
func (r *knownPeers) rankWithout(id string) int {
	rank := r.rank()
	mine := r.peer(r.self)
	gone := r.peer(id)
	if gone.outranks(&mine) {
		rank--
	}
	return rank
}

func (p *Peer) outranks(other *Peer) bool {
	return p.Priority > other.Priority || (p.Priority == other.Priority && p.ID < other.ID)
}
