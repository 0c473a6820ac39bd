package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"
)

// nodeStatus is /metrics_ha of a node.
type nodeStatus struct {
	NodeID string `json:"node_id"`
	Role   string `json:"role"`
	Term   uint64 `json:"term"`
	Leader *struct {
		NodeID string `json:"node_id"`
	} `json:"leader"`
	Lag             uint64   `json:"lag"`
	LostIndex       uint64   `json:"lost_index"`
	Peers           []member `json:"peers"`
	Version         string   `json:"version"`
	AdvertiseAddr   string   `json:"advertise_addr"`
	DiskFree        uint64   `json:"disk_free_bytes"`
	DiskFull        bool     `json:"disk_full"`
	Damaged         int      `json:"damaged_segments"`
	ClockMs         int64    `json:"clock_ms"` // 0: an older version, which does not say
	ClockCorrection int64    `json:"clock_correction_ms"`
}

func (s *nodeStatus) knowsDisk() bool { return s.DiskFree > 0 || s.DiskFull }

// member is a node in the list that another one gives.
type member struct {
	NodeID    string `json:"node_id"`
	RaftAddr  string `json:"raft_addr"`
	HTTPAddr  string `json:"http_addr"`
	HTTPSAddr string `json:"https_addr"`
	Voter     bool   `json:"voter"`
	Connected bool   `json:"connected"`
	Lag       uint64 `json:"lag"`
}

// node is a member and what came of asking it.
type node struct {
	member
	at          *url.URL // nil: nobody knows where
	failure     error    // why there is no answer
	status      *nodeStatus
	notReady    string        // why it is not ready, in its words
	ahead       time.Duration // its clock's lead over this machine's
	uncertainty time.Duration // by which that may be wrong
}

// answered reports that the status came from this node, and not from another one at its address.
func (n *node) answered() bool { return n.status != nil && n.status.NodeID == n.NodeID }

// survey is a cluster as its nodes describe it.
//
// One server is asked for the members, and then all members are asked for their state concurrently, so a silent one
// delays nobody. The leader's list wins if there is one: the others may be stale, and only the leader knows each node's
// progress.
type survey struct {
	client  *client
	timeout time.Duration
	first   node    // the server that was asked for the members
	nodes   []*node // in the order of the list
	leader  *node   // nil: no answer says that it leads
}

func clusterStatus(f *pflag.FlagSet) func(*session, []string) error {
	timeout := f.Duration("timeout", nodeTimeout, "how long to wait for each node")
	return func(s *session, _ []string) error {
		v := &survey{client: s.client, timeout: *timeout}
		if err := v.begin(s.ctx); err != nil {
			return err
		}
		v.ask(s.ctx)
		wrong := v.faults()
		show := v.show
		if s.json {
			show = v.showJSON
		}
		if err := show(s, wrong); err != nil || len(wrong) == 0 {
			return err
		}
		return fmt.Errorf("faults found: %d", len(wrong))
	}
}

// begin asks the given servers, one after the other, until one answers.
func (v *survey) begin(ctx context.Context) error {
	for _, server := range v.client.servers {
		v.first = node{at: server}
		v.first.ask(ctx, v.client, v.timeout)
		if v.first.failure == nil {
			return nil
		}
	}
	return v.first.failure
}

// ask queries all members. The leader's list is the most recent, so its members are queried too.
func (v *survey) ask(ctx context.Context) {
	v.askAll(ctx, v.first.status.Peers)
	for _, n := range v.nodes {
		if n.answered() && n.status.Role == "leader" && (v.leader == nil || n.status.Term > v.leader.status.Term) {
			v.leader = n
		}
	}
	if v.leader != nil {
		v.askAll(ctx, v.leader.status.Peers)
	}
	if !slices.ContainsFunc(v.nodes, func(n *node) bool { return n.NodeID == v.first.status.NodeID }) {
		v.first.NodeID = v.first.status.NodeID
		v.nodes = append(v.nodes, &v.first)
	}
}

// askAll adopts a member list, and queries the members that have not been queried yet. A follower may not know a node's
// current address.
func (v *survey) askAll(ctx context.Context, list []member) {
	var asked sync.WaitGroup
	before := v.nodes
	v.nodes = nil
	for _, m := range list {
		at := v.addressOf(&m)
		i := slices.IndexFunc(before, func(n *node) bool {
			return n.NodeID == m.NodeID && n.at != nil && (n.answered() || at == nil || at.Host == n.at.Host)
		})
		if i >= 0 {
			before[i].member = m
			v.nodes = append(v.nodes, before[i])
			continue
		}
		n := &node{member: m, at: at}
		v.nodes = append(v.nodes, n)
		asked.Go(func() { n.ask(ctx, v.client, v.timeout) })
	}
	asked.Wait()
}

// addressOf returns the URL at which to query a member. It uses TLS if the given server did, since the token is sent. A
// single node has only the address at which it was found.
func (v *survey) addressOf(m *member) *url.URL {
	host := m.HTTPAddr
	if v.first.at.Scheme == "https" {
		host = m.HTTPSAddr
	}
	switch {
	case host != "":
		return &url.URL{Scheme: v.first.at.Scheme, Host: host}
	case len(v.first.status.Peers) == 1 && m.NodeID == v.first.status.NodeID:
		return v.first.at
	}
	return nil
}

// ask has the node say how it is.
func (n *node) ask(ctx context.Context, c *client, timeout time.Duration) {
	if n.at == nil {
		n.failure = errNoAddress
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c = c.of(n.at)
	began := time.Now()
	body, _, err := c.do(ctx,
		call{method: http.MethodGet, path: "/metrics_ha", header: map[string]string{"Accept": "application/json"}})
	n.uncertainty = time.Since(began) / 2
	status := &nodeStatus{}
	if err == nil {
		err = json.Unmarshal(body, status)
	}
	if err == nil {
		n.ahead = time.UnixMilli(status.ClockMs).Sub(began.Add(n.uncertainty))
		_, _, err = c.do(ctx, call{method: http.MethodGet, path: "/ready"})
	}
	var answer *responseError
	switch {
	case errors.As(err, &answer) && answer.Reason != "":
		n.notReady = answer.Reason
	case errors.Is(err, context.DeadlineExceeded):
		n.failure = fmt.Errorf("no response within %v", timeout)
		return
	case err != nil:
		n.failure = err
		return
	}
	n.status = status
}

var errNoAddress = errors.New("its address is unknown")

// clockSkew returns a lower bound on how far a node's clock is ahead of the leader's corrected clock or, without a
// leader, of this machine's.
func (v *survey) clockSkew(n *node) (ahead time.Duration, known bool) {
	if n.status == nil || n.status.ClockMs == 0 || (v.leader != nil && v.leader.status.ClockMs == 0) {
		return 0, false
	}
	ahead, uncertainty := n.ahead, n.uncertainty
	if l := v.leader; l != nil {
		ahead -= l.ahead + time.Duration(l.status.ClockCorrection)*time.Millisecond
		uncertainty += l.uncertainty
	}
	if ahead < 0 {
		return min(ahead+uncertainty, 0), true
	}
	return max(ahead-uncertainty, 0), true
}

// lag is how many entries a node is behind, according to the leader or else to the node itself.
func (v *survey) lag(n *node) (entries uint64, known bool) {
	switch {
	case v.leader != nil && n != &v.first:
		return n.Lag, true
	case n.status != nil:
		return n.status.Lag, true
	}
	return 0, false
}

// show prints a line for each node, and below what is wrong.
func (v *survey) show(s *session, wrong []fault) error {
	var rows []string
	for _, n := range v.nodes {
		address, role, vote, lag, disk, clock, version := "?", "?", "no", "?", "?", "?", "?"
		if n.at != nil {
			address = n.at.Host
		}
		if n.Voter {
			vote = "yes"
		}
		if entries, known := v.lag(n); known {
			lag = fmt.Sprint(entries)
		}
		if n.status != nil {
			role, version = n.status.Role, cmp.Or(n.status.Version, "?")
			if n.status.knowsDisk() {
				disk = fmt.Sprintf("%.1f GiB", float64(n.status.DiskFree)/(1<<30))
			}
		}
		if ahead, known := v.clockSkew(n); known {
			clock = fmt.Sprintf("%.1f s", ahead.Round(clockShown).Seconds())
		}
		rows = append(rows, strings.Join([]string{n.NodeID, address, role, vote, lag, disk, clock, version}, "\t"))
	}
	if err := s.table("NODE\tADDRESS\tROLE\tVOTE\tBEHIND\tDISK FREE\tCLOCK AHEAD\tVERSION", rows); err != nil {
		return err
	}
	if len(wrong) == 0 {
		_, err := fmt.Fprintln(s.Out, "\nnothing is wrong")
		return err
	}
	for _, w := range wrong {
		if _, err := fmt.Fprintf(s.Out, "\n%s\n  %s\n", w.Wrong, w.Next); err != nil {
			return err
		}
	}
	return nil
}

// nodeLine is a node in the answer as JSON. What is not known is null.
type nodeLine struct {
	NodeID       string  `json:"node_id"`
	Address      *string `json:"address"`
	Role         *string `json:"role"`
	Voter        bool    `json:"voter"`
	Lag          *uint64 `json:"lag"`
	DiskFree     *uint64 `json:"disk_free_bytes"`
	ClockAheadMs *int64  `json:"clock_ahead_ms"`
	Version      *string `json:"version"`
}

func (v *survey) showJSON(s *session, wrong []fault) error {
	out := struct {
		OK    bool       `json:"ok"`
		Nodes []nodeLine `json:"nodes"`
		Wrong []fault    `json:"wrong"`
	}{len(wrong) == 0, []nodeLine{}, append([]fault{}, wrong...)}
	for _, n := range v.nodes {
		line := nodeLine{NodeID: n.NodeID, Voter: n.Voter}
		if n.at != nil {
			line.Address = &n.at.Host
		}
		if entries, known := v.lag(n); known {
			line.Lag = &entries
		}
		if n.status != nil {
			line.Role = &n.status.Role
			if n.status.Version != "" {
				line.Version = &n.status.Version
			}
			if n.status.knowsDisk() {
				line.DiskFree = &n.status.DiskFree
			}
		}
		if ahead, known := v.clockSkew(n); known {
			ms := ahead.Milliseconds()
			line.ClockAheadMs = &ms
		}
		out.Nodes = append(out.Nodes, line)
	}
	body, err := json.Marshal(out)
	if err != nil {
		return err
	}
	return s.printJSON(body)
}
