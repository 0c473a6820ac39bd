package plain

import (
	"cmp"
	"net"
	"strconv"
	"strings"
	"unicode/utf8"

	"ayder/api/wire"
	"ayder/raftlog"
)

const (
	nodeIDBytesMax   = 128 // a node's id
	nodeAddrBytesMax = 261 // host:port
)

// ListNodes lists the members of the cluster.
func ListNodes(r *Request) (any, error) {
	type answer struct {
		OK     ok     `json:"ok"`
		NodeID string `json:"node_id"`
		Leader string `json:"leader"`
		Term   uint64 `json:"term"`
		Nodes  []node `json:"nodes"`
		Count  int    `json:"count"`
	}
	st := r.Server.Broker.Status()
	return answer{ok{}, st.NodeID, st.Leader, st.Term, nodesOf(st), len(st.Members)}, nil
}

type voterAnswer struct {
	OK     ok     `json:"ok"`
	NodeID string `json:"node_id"`
	Voter  bool   `json:"voter"`
}

// AddNode brings in a node that has no vote yet.
func AddNode(r *Request) (any, error) {
	p, err := readPeer(r.Body)
	if err != nil {
		return nil, err
	}
	if p.RaftAddr == "" {
		return nil, wire.ErrBadMember.With(
			"advertise_addr is required: the host:port at which other nodes reach the new node")
	}
	if err := raftlog.CheckNodeID(p.ID); err != nil {
		return nil, wire.ErrBadMember.With("%v", err)
	}
	return voterAnswer{NodeID: p.ID}, r.AddNode(p)
}

// PromoteNode gives a node a vote.
func PromoteNode(r *Request) (any, error) {
	p, err := readPeer(r.Body)
	if err != nil {
		return nil, err
	}
	return voterAnswer{NodeID: p.ID, Voter: true}, r.PromoteNode(p.ID)
}

// RemoveNode takes a node out.
func RemoveNode(r *Request) (any, error) {
	type answer struct {
		OK      ok     `json:"ok"`
		NodeID  string `json:"node_id"`
		Removed bool   `json:"removed"`
	}
	p, err := readPeer(r.Body)
	if err != nil {
		return nil, err
	}
	return answer{NodeID: p.ID, Removed: true}, r.RemoveNode(p.ID)
}

// Transfer makes another node the leader: the one that is named, else the best.
func Transfer(r *Request) (any, error) {
	var q struct {
		NodeID *string `json:"node_id"`
	}
	type answer struct {
		OK     ok     `json:"ok"`
		Leader string `json:"leader,omitempty"`
	}
	if len(r.Body) > 0 {
		if err := wire.DecodeCommand(r.Body, &q); err != nil {
			return nil, err
		}
	}
	if q.NodeID != nil && !validNodeID(*q.NodeID) {
		return nil, wire.ErrBadMember.With("node_id must be 1 to %d characters", nodeIDBytesMax)
	}
	leader, err := r.Transfer(orEmpty(q.NodeID))
	return answer{Leader: leader}, err
}

// readPeer reads the body of add, promote and remove. It is the same for all, so that a script can send one to each.
func readPeer(body []byte) (p raftlog.Peer, err error) {
	var q struct {
		NodeID    string  `json:"node_id"`
		RaftAddr  *string `json:"advertise_addr"`
		HTTPAddr  *string `json:"http_addr"`
		HTTPSAddr *string `json:"https_addr"`
		Priority  int     `json:"priority"`
	}
	if err := wire.DecodeCommand(body, &q); err != nil {
		return p, err
	}
	if q.HTTPAddr != nil { // the C program takes a URL
		*q.HTTPAddr = strings.TrimPrefix(*q.HTTPAddr, "http://")
	}
	switch {
	case !validNodeID(q.NodeID):
		return p, wire.ErrBadMember.With("node_id is required and must be 1 to %d characters", nodeIDBytesMax)
	case q.RaftAddr != nil && !validAddr(*q.RaftAddr):
		return p, wire.ErrBadMember.With("advertise_addr %q is not host:port", *q.RaftAddr)
	case q.HTTPAddr != nil && !validAddr(*q.HTTPAddr):
		return p, wire.ErrBadMember.With("http_addr %q is not host:port", *q.HTTPAddr)
	case q.HTTPSAddr != nil && !validAddr(*q.HTTPSAddr):
		return p, wire.ErrBadMember.With("https_addr %q is not host:port", *q.HTTPSAddr)
	}
	return raftlog.Peer{
		ID: q.NodeID, RaftAddr: orEmpty(q.RaftAddr), HTTPAddr: orEmpty(q.HTTPAddr), HTTPSAddr: orEmpty(q.HTTPSAddr),
		Priority: q.Priority,
	}, nil
}

func orEmpty(s *string) string { return *cmp.Or(s, new("")) }

// validNodeID is wider than raftlog.CheckNodeID, so that whatever an older version has added can be removed.
func validNodeID(id string) bool {
	return id != "" && len(id) <= nodeIDBytesMax && utf8.ValidString(id)
}

// validAddr reports whether a is a host and a port that can be dialled.
func validAddr(a string) bool {
	host, port, err := net.SplitHostPort(a)
	if err != nil || host == "" || len(a) > nodeAddrBytesMax {
		return false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && n > 0
}
