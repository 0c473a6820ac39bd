package health

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"ayder/client"
)

// Status is /metrics_ha of a node.
type Status struct {
	NodeID          string   `json:"node_id"`
	ClusterID       string   `json:"cluster_id"` // empty: it is in none
	Role            string   `json:"role"`
	Term            uint64   `json:"term"`
	Leader          *Leader  `json:"leader"`
	AppliedIndex    uint64   `json:"applied_index"`
	Lag             uint64   `json:"lag"`
	LostIndex       uint64   `json:"lost_index"`
	Peers           []Member `json:"peers"`
	Version         string   `json:"version"`
	AdvertiseAddr   string   `json:"advertise_addr"`
	DiskFree        uint64   `json:"disk_free_bytes"`
	DiskSize        uint64   `json:"disk_size_bytes"`
	DiskFull        bool     `json:"disk_full"`
	Damaged         int      `json:"damaged_segments"`
	ClockMs         int64    `json:"clock_ms"`
	ClockCorrection int64    `json:"clock_correction_ms"`
}

// Leader is whom a node takes for the leader.
type Leader struct {
	NodeID string `json:"node_id"`
}

// KnowsDisk reports that DiskFree means something.
func (s *Status) KnowsDisk() bool { return s.DiskFree > 0 || s.DiskSize > 0 || s.DiskFull }

func (s *Status) inOtherClusterThan(other *Status) bool {
	return s.ClusterID != "" && other.ClusterID != "" && s.ClusterID != other.ClusterID
}

func (s *Status) correction() time.Duration {
	return time.Duration(s.ClockCorrection) * time.Millisecond
}

// Member is a node in the list that another one gives.
type Member struct {
	NodeID        string `json:"node_id"`
	RaftAddr      string `json:"raft_addr"`
	HTTPAddr      string `json:"http_addr"`
	HTTPSAddr     string `json:"https_addr"`
	Voter         bool   `json:"voter"`
	Connected     bool   `json:"connected"`
	Lag           uint64 `json:"lag"`
	LastContactMs *int64 `json:"last_contact_ms"` // nil: never
	TooOld        string `json:"too_old"`         // why it is refused

	ClockAhead time.Duration `json:"-"` // of the leader's clock; only the leader's own process knows it
}

// inTouch reports that the node which gave the list has heard from the member lately.
func (m *Member) inTouch() bool {
	return m.Connected && m.LastContactMs != nil && *m.LastContactMs < silenceMax.Milliseconds()
}

// Report is what a node says of itself.
type Report struct {
	Status   *Status // nil: it has not answered
	NotReady string  // why it is not ready, in its words
	Own      *List   // nil: a gateway hides it, or Failure says why there is none
}

// Node is a member and what came of asking it.
type Node struct {
	Member
	Report
	At      *url.URL // nil: nobody knows where
	Failure error    // why there is no answer, or only a part

	unlisted    bool          // it is not in the list of members, if anybody has given one
	forwarded   bool          // it has answered at a given address, but not at its own
	ahead       time.Duration // its clock's lead over this machine's
	uncertainty time.Duration // by which that may be wrong
}

// Answered reports that the status came from this node, and not from another one at its address.
func (n *Node) Answered() bool { return n.Status != nil && n.Status.NodeID == n.NodeID }

// Refusal is an answer that is no success.
type Refusal struct {
	Status int
	Reason string // of GET /ready
	Err    error
}

// Error returns the text of the cause.
func (r *Refusal) Error() string { return r.Err.Error() }

// Unwrap returns the cause.
func (r *Refusal) Unwrap() error { return r.Err }

// refusal is the answer that err stands for, or an empty one.
func refusal(err error) *Refusal {
	if r, is := errors.AsType[*Refusal](err); is {
		return r
	}
	return &Refusal{}
}

// Survey is a cluster as its nodes describe it.
//
// One server is asked for the members, and then all members are asked for their state concurrently, so a silent one
// delays nobody. The leader's list wins if there is one: the others may be stale, and only the leader knows each node's
// progress.
type Survey struct {
	// Get returns the JSON of a successful GET, or else a *Refusal if there is an answer. It is called concurrently.
	Get     func(ctx context.Context, at *url.URL, path string, query url.Values) ([]byte, error)
	Timeout time.Duration // for each node

	Nodes  []*Node // in the order of the list
	first  Node    // the server that was asked for the members
	inside bool    // that is this process
	leader *Node   // nil: no answer says that it leads

	given  []*Node     // the servers of FromOutside
	view   *insideView // another node's survey, if one was needed
	noView error       // why there is none all the same
}

// FromOutside asks the given servers, one after the other, until one lists the members, and then all of those. A server
// that is in no cluster lists none. If a member does not answer at its own address, the given servers and their own
// survey stand in.
func (v *Survey) FromOutside(ctx context.Context, servers []*url.URL) (err error) {
	for _, server := range servers {
		v.given = append(v.given, &Node{At: server})
	}
	var answered []*Node
	for _, n := range v.given {
		v.ask(ctx, n)
		if n.Status == nil {
			err = n.Failure
			continue
		}
		answered = append(answered, n)
		if len(n.Status.Peers) > 0 {
			break
		}
	}
	if len(answered) == 0 {
		return err
	}
	last := len(answered) - 1
	v.first = *answered[last]
	v.askMembers(ctx)
	for _, n := range answered[:last] {
		v.include(n)
	}
	v.askInside(ctx)
	return nil
}

// FromInside is for the node that has made the report. It asks the other members, by the scheme http or https.
func (v *Survey) FromInside(ctx context.Context, self Report, scheme string) {
	v.first, v.inside = Node{Report: self, At: &url.URL{Scheme: scheme}}, true
	v.askMembers(ctx)
}

// askMembers queries all members. The leader's list is the most recent, so its members are queried too.
func (v *Survey) askMembers(ctx context.Context) {
	v.askAll(ctx, v.first.Status.Peers)
	for _, n := range v.Nodes {
		if n.Answered() && n.Status.Role == "leader" && (v.leader == nil || n.Status.Term > v.leader.Status.Term) {
			v.leader = n
		}
	}
	if v.leader != nil {
		v.askAll(ctx, v.leader.Status.Peers)
	}
	v.include(&v.first)
}

// include adds a server that has answered, unless it is in the list.
func (v *Survey) include(server *Node) {
	if !slices.ContainsFunc(v.Nodes, func(n *Node) bool { return n.NodeID == server.Status.NodeID }) {
		server.NodeID, server.unlisted = server.Status.NodeID, true
		v.Nodes = append(v.Nodes, server)
	}
}

// askAll adopts a member list, and queries the members that have not been queried yet. A follower may not know a node's
// current address.
func (v *Survey) askAll(ctx context.Context, list []Member) {
	var asked sync.WaitGroup
	before := v.Nodes
	v.Nodes = nil
	for _, m := range list {
		n := &Node{Member: m, At: v.addressOf(&m)}
		i := slices.IndexFunc(before, func(old *Node) bool {
			nothingNew := old.At != nil && (n.At == nil || n.At.Host == old.At.Host)
			return old.NodeID == m.NodeID && (old.Answered() || nothingNew)
		})
		switch {
		case i >= 0:
			n = before[i]
			n.Member = m
		case v.inside && m.NodeID == v.first.Status.NodeID:
			n.Report = v.first.Report
		default:
			asked.Go(func() { v.ask(ctx, n) })
		}
		v.Nodes = append(v.Nodes, n)
	}
	asked.Wait()
	v.useGiven(ctx)
}

// addressOf returns the URL at which to query a member. It uses TLS if the given server did, since the token is sent. A
// single node has only the address at which it was found.
func (v *Survey) addressOf(m *Member) *url.URL {
	host := m.HTTPAddr
	if v.first.At.Scheme == "https" {
		host = m.HTTPSAddr
	}
	switch {
	case host != "":
		return &url.URL{Scheme: v.first.At.Scheme, Host: host}
	case len(v.first.Status.Peers) == 1 && m.NodeID == v.first.Status.NodeID:
		return v.first.At
	}
	return nil
}

// ErrNoAddress is the failure of a member that could not even be asked.
var ErrNoAddress = errors.New("its address is unknown")

// ask has the node say how it is.
func (v *Survey) ask(ctx context.Context, n *Node) {
	if n.At == nil {
		n.Failure = ErrNoAddress
		return
	}
	ctx, cancel := context.WithTimeout(ctx, v.Timeout)
	defer cancel()
	if n.Failure = v.askStatus(ctx, n); n.Failure == nil {
		n.Failure = v.askProblems(ctx, n)
	}
	if n.Failure != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		n.Failure = fmt.Errorf("no response within %v", v.Timeout)
	}
}

// AtConnLimit is the reason of GET /ready on a cluster node that lacks only room for more connections.
const AtConnLimit = "this node has reached its limit of connections"

func (v *Survey) askStatus(ctx context.Context, n *Node) error {
	began := time.Now()
	body, err := v.Get(ctx, n.At, "/metrics_ha", nil)
	if err != nil {
		return err
	}
	n.uncertainty = time.Since(began) / 2
	status := &Status{}
	if err := json.Unmarshal(body, status); err != nil {
		return err
	}
	n.ahead = time.UnixMilli(status.ClockMs).Sub(began.Add(n.uncertainty))
	_, err = v.Get(ctx, n.At, "/ready", nil)
	if n.NotReady = refusal(err).Reason; err != nil && n.NotReady == "" {
		return err
	}
	if n.NotReady == AtConnLimit { // the node's own problems have that
		n.NotReady = ""
	}
	n.Status = status
	return nil
}

func (v *Survey) askProblems(ctx context.Context, n *Node) error {
	body, err := v.Get(ctx, n.At, "/admin/problems", url.Values{"local": {"1"}})
	switch {
	case errors.Is(err, client.Code("not_found")):
		n.Report = Report{} // Its status lacks members too.
		return fmt.Errorf("%w: %w", client.ErrOldServer, err)
	case refusal(err).Status == http.StatusNotFound:
		return nil
	case err != nil:
		return err
	}
	return json.Unmarshal(body, &n.Own)
}

// ClockSkew returns a lower bound on how far a node's clock is ahead of the leader's corrected clock or, without a
// leader, of this machine's.
func (v *Survey) ClockSkew(n *Node) (ahead time.Duration, known bool) {
	if n.Status == nil {
		return 0, false
	}
	ahead, uncertainty := n.ahead, n.uncertainty
	if l := v.leader; l != nil {
		ahead -= l.ahead + l.Status.correction()
		uncertainty += l.uncertainty
	}
	if ahead < 0 {
		return min(ahead+uncertainty, 0), true
	}
	return max(ahead-uncertainty, 0), true
}

// Lag is how many entries a node is behind, according to the leader or else to the node itself.
func (v *Survey) Lag(n *Node) (entries uint64, known bool) {
	switch {
	case n.Answered() && len(n.Status.Peers) == 0: // the leader remembers how far its lost directory was
	case v.leader != nil && !n.unlisted:
		return n.Lag, true
	case n.Status != nil:
		return n.Status.Lag, true
	}
	return 0, false
}
