package plain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/raftlog"
)

// selfCallsMax bounds the requests that wait for the file system, each on a thread.
const selfCallsMax = 64

// Self holds the facts about a node that only the node itself knows.
type Self struct {
	Version       string `json:"version"`
	AdvertiseAddr string `json:"advertise_addr"`  // where the other nodes are to reach it; empty on a single node
	DiskFree      uint64 `json:"disk_free_bytes"` // 0: not known
	DiskSize      uint64 `json:"disk_size_bytes"`
	DiskFull      bool   `json:"disk_full"` // there is no space for another segment
	Damaged       int    `json:"damaged_segments"`
}

type selfAndClock struct {
	Self
	ClockMs      int64 `json:"clock_ms"`
	CorrectionMs int64 `json:"clock_correction_ms"`
}

// clusterAnswer is the cluster as this node sees it.
type clusterAnswer struct {
	OK             ok             `json:"ok"`
	NodeID         string         `json:"node_id"`
	ClusterID      string         `json:"cluster_id,omitempty"`
	ClusterVersion string         `json:"cluster_version"`
	Role           string         `json:"role"`
	RoleCode       int            `json:"role_code"`
	Term           uint64         `json:"term"`
	FreshQuorum    bool           `json:"fresh_quorum"`
	Leader         *leader        `json:"leader"`
	CommitIndex    uint64         `json:"commit_index"`
	AppliedIndex   uint64         `json:"applied_index"`
	LastIndex      uint64         `json:"last_index"`
	Lag            uint64         `json:"lag"`
	CaughtUp       bool           `json:"caught_up"`
	AgeMs          *int64         `json:"age_ms,omitempty"`
	LostIndex      uint64         `json:"lost_index"`
	WriteConcern   int            `json:"write_concern"`
	Peers          []node         `json:"peers"`
	LeaderChanges  []leaderChange `json:"leader_changes,omitempty"`
	*selfAndClock
}

type leader struct {
	NodeID    string `json:"node_id"`
	HTTPAddr  string `json:"http_addr"`
	HTTPSAddr string `json:"https_addr"`
}

type leaderChange struct {
	AtMs     int64   `json:"at_ms"`
	Term     uint64  `json:"term"`
	Leader   string  `json:"leader"`
	Previous *string `json:"previous"`
	GapMs    *int64  `json:"gap_ms"`
}

func leaderChangesOf(st *broker.Status) (list []leaderChange) {
	for _, c := range st.LeaderChanges {
		change := leaderChange{AtMs: c.At.UnixMilli(), Term: c.Term, Leader: c.Leader, Previous: orNull(c.Previous)}
		if c.Previous != "" {
			change.GapMs = new(c.Gap.Milliseconds())
		}
		list = append(list, change)
	}
	return list
}

type node struct {
	NodeID        string `json:"node_id"`
	RaftAddr      string `json:"raft_addr"`
	HTTPAddr      string `json:"http_addr"`
	HTTPSAddr     string `json:"https_addr"`
	Priority      int    `json:"priority"`
	Voter         bool   `json:"voter"`
	Self          bool   `json:"self"`
	Leader        bool   `json:"leader"`
	Connected     bool   `json:"connected"`
	MatchIndex    uint64 `json:"match_index"`
	Lag           uint64 `json:"lag"`
	ProgressKnown bool   `json:"progress_known"`  // only the leader hears how far the others are
	LastContactMs *int64 `json:"last_contact_ms"` // nil: never
	TooOld        string `json:"too_old,omitempty"`
}

func nodesOf(st *broker.Status) []node {
	nodes := []node{}
	for _, m := range st.Members {
		n := node{
			NodeID: m.ID, RaftAddr: m.RaftAddr, HTTPAddr: m.HTTPAddr, HTTPSAddr: m.HTTPSAddr, Priority: m.Priority,
			Voter: m.Voter, Self: m.ID == st.NodeID, Leader: m.ID == st.Leader, Connected: m.Connected,
			MatchIndex: m.Match, Lag: m.Lag, ProgressKnown: st.Role == raftlog.RoleLeader, TooOld: m.TooOld,
		}
		if n.Self {
			n.Lag = max(m.Lag, st.Lag())
			n.ProgressKnown = true
			n.LastContactMs = new(int64)
		} else if !m.LastContact.IsZero() {
			n.LastContactMs = new(max(time.Since(m.LastContact).Milliseconds(), 0))
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// ClusterMetrics answers in Prometheus' text format, or in JSON if the client asks for that.
func ClusterMetrics(r *Request) (_ any, err error) {
	st := r.Server.Broker.Status()
	a := clusterAnswer{
		NodeID: st.NodeID, Role: st.Role.String(), RoleCode: int(st.Role), Term: st.Term, FreshQuorum: st.FreshQuorum,
		CommitIndex: st.CommitIndex, AppliedIndex: st.AppliedIndex, LastIndex: st.LastIndex, Lag: st.Lag(),
		CaughtUp: st.CaughtUp, LostIndex: st.Lost, WriteConcern: st.WriteDisks, Peers: nodesOf(st),
		LeaderChanges: leaderChangesOf(st), ClusterID: st.Cluster,
		ClusterVersion: r.Server.Broker.ClusterVersion().String(),
	}
	if age, known := r.Server.Broker.Age(); known {
		a.AgeMs = new(age.Milliseconds())
	}
	if st.Leader != "" {
		a.Leader = &leader{st.Leader, st.LeaderHTTP, st.LeaderHTTPS}
	}
	if !wire.AcceptsJSON(r.Accept) {
		return Response{Status: 200, ContentType: "text/plain; version=0.0.4; charset=utf-8", Body: a.text()}, nil
	}
	if r.Server.Self != nil {
		r.YieldTurn(func() { a.selfAndClock, err = r.Server.self() })
	}
	return a, err
}

func (s *Server) self() (*selfAndClock, error) {
	defer s.selfCalls.Add(-1)
	if s.selfCalls.Add(1) > selfCallsMax {
		return nil, problem.Overloaded.With("too many requests are waiting for the file system")
	}
	self := &selfAndClock{Self: s.Self(), ClockMs: time.Now().UnixMilli()}
	if correction := s.Broker.Options().ClockCorrection; correction != nil {
		self.CorrectionMs = correction().Milliseconds()
	}
	return self, nil
}

// text is written by hand rather than with Prometheus' library, because it is also meant for grep: every line that this
// node knows is present, in a fixed order. Existing scripts look for the first three names.
func (a *clusterAnswer) text() (b []byte) {
	gauge := func(name, help string) {
		b = fmt.Appendf(b, "# HELP ramforge_ha_%s %s\n# TYPE ramforge_ha_%[1]s gauge\n", name, help)
	}
	value := func(name, help string, v any) {
		gauge(name, help)
		b = fmt.Appendf(b, "ramforge_ha_%s %v\n", name, v)
	}
	each := func(nodes []node, name, help string, v func(node) any) {
		gauge("peer_"+name, help)
		for _, n := range nodes {
			b = fmt.Appendf(b, "ramforge_ha_peer_%s{node=%s} %v\n", name, label(n.NodeID), v(n))
		}
	}
	value("role", "0 leader, 1 follower, 2 candidate, 3 learner.", a.RoleCode)
	value("term", "Raft term.", a.Term)
	value("fresh_quorum", "Whether a majority responded recently.", bit(a.FreshQuorum))
	value("commit_index", "Highest index known to be committed.", a.CommitIndex)
	value("applied_index", "Highest applied index.", a.AppliedIndex)
	value("last_index", "Last index of this node's log.", a.LastIndex)
	value("lag", "Committed entries not yet applied on this node.", a.Lag)
	value("caught_up", "Whether this node has caught up since it started.", bit(a.CaughtUp))
	if a.AgeMs != nil {
		value("age_seconds", "Time since this node last had all that was committed.", float64(*a.AgeMs)/1000)
	}
	value("lost_index", "Index up to which this node must recover entries lost to damage; 0 if none.",
		a.LostIndex)
	value("write_concern", "Default number of disks that a write waits for.", a.WriteConcern)
	gauge("leader_info", "The current leader; always 1, absent if there is none.")
	if l := a.Leader; l != nil {
		b = fmt.Appendf(b, "ramforge_ha_leader_info{node=%s,http_addr=%s} 1\n", label(l.NodeID), label(l.HTTPAddr))
	}
	gauge("cluster_version_info", "The version of the node protocol that all members speak; always 1.")
	b = fmt.Appendf(b, "ramforge_ha_cluster_version_info{version=%s} 1\n", label(a.ClusterVersion))
	all, known := a.Peers, slices.DeleteFunc(slices.Clone(a.Peers), func(n node) bool { return !n.ProgressKnown })
	each(known, "match_index", "Index up to which the node's log matches the leader's.",
		func(n node) any { return n.MatchIndex })
	each(known, "lag", "Entries by which the node trails the leader.", func(n node) any { return n.Lag })
	each(all, "last_contact_seconds", "Time since the node last responded; NaN if never.", contactSeconds)
	each(all, "connected", "Whether there is a connection to the node.", func(n node) any { return bit(n.Connected) })
	each(all, "voter", "Whether the node is a voter.", func(n node) any { return bit(n.Voter) })
	each(all, "priority", "The node's leadership priority.", func(n node) any { return n.Priority })
	return b
}

func contactSeconds(n node) any {
	if n.LastContactMs == nil {
		return "NaN"
	}
	return fmt.Sprintf("%.3f", float64(*n.LastContactMs)/1000)
}

// label quotes a label's value.
func label(v string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(v) + `"`
}

func bit(on bool) uint64 {
	if on {
		return 1
	}
	return 0
}
