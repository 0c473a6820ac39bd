package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// fault is one problem with the cluster.
type fault struct {
	NodeID string `json:"node_id,omitempty"` // empty: the cluster as a whole
	Wrong  string `json:"wrong"`
	Next   string `json:"next"`
}

// faults lists the cluster's problems and what to do about each. The reason that a node is not ready is quoted from its
// GET /ready, and the advice is derived from its status. A missing leader is reported once rather than per node, and
// advice that needs a leader is then omitted.
func (v *survey) faults() (all []fault) {
	all = v.noLeaderFaults()
	for _, n := range v.nodes {
		add := func(wrong, next string) { all = append(all, fault{n.NodeID, n.NodeID + ": " + wrong, next}) }
		if n.status == nil {
			add(v.noStatusFault(n))
			continue
		}
		if !n.answered() {
			add(fmt.Sprintf("its address %s is answered by %s", n.at.Host, n.status.NodeID),
				"correct that address in AYDER_HA_NODES and restart the node")
			continue
		}
		if next := v.advice(n); n.notReady != "" && next != "" {
			add(n.notReady, next)
		}
		if n.status.DiskFull && n.notReady == "" {
			add("the disk is full: there is no space for another segment", makeSpace)
		}
		if n.status.Damaged > 0 {
			next := "stop the server and run ayder repair, with a backup if there is one"
			if len(v.nodes) > 1 {
				next = "wait: it refills them from any node that has a copy; if this lasts, its log says why"
			}
			add(fmt.Sprintf("its log has damaged segments: %d", n.status.Damaged), next)
		}
		if ahead, _ := v.clockSkew(n); ahead.Abs() >= clockTolerance {
			add("its clock is "+describeSkew(ahead),
				"correct the clock and keep it in sync (NTP): expiry follows the leader's clock")
		}
	}
	return all
}

// hasLeader reports whether a node knows who leads, even if that one could not be asked.
func (v *survey) hasLeader() bool {
	return slices.ContainsFunc(v.nodes, func(n *node) bool { return n.status != nil && n.status.Leader != nil })
}

// noLeaderFaults says why nobody leads, if that is so.
func (v *survey) noLeaderFaults() []fault {
	voters, answer := 0, 0
	for _, n := range v.nodes {
		if n.Voter {
			voters++
			if n.answered() {
				answer++
			}
		}
	}
	wrong, next := "", ""
	switch {
	case v.hasLeader() || voters == 0:
		return nil
	case answer > voters/2:
		wrong = fmt.Sprintf("no leader is known, although %d of %d voters responded", answer, voters)
		next = "an election should finish within seconds; if not, " +
			"check the nodes' logs and that they can reach each other's raft ports"
	default:
		wrong = fmt.Sprintf("no leader is known: only %d of %d voters responded, which is not a majority, "+
			"so nothing can be written", answer, voters)
		next = fmt.Sprintf("restart other nodes, each with its own data, until %d are running", voters/2+1)
	}
	return []fault{{"", wrong, next}}
}

// noStatusFault is about a node that did not say how it is.
func (v *survey) noStatusFault(n *node) (wrong, next string) {
	var answer *responseError
	switch {
	case errors.Is(n.failure, errNoAddress) && v.first.at.Scheme == "https":
		return "its TLS address is unknown", "give it an https_port in AYDER_HA_NODES"
	case errors.Is(n.failure, errNoAddress):
		return "it has never responded", "start it, with its own address in AYDER_HA_NODES"
	case errors.As(n.failure, &answer) &&
		(answer.Status == http.StatusUnauthorized || answer.Status == http.StatusForbidden):
		return fmt.Sprintf("it rejects the token: %v", answer),
			"give all nodes the same tokens (AYDER_BEARER_TOKENS)"
	}
	next = "restart it; if it exited on its own, its log says why"
	if v.hasLeader() {
		next += "; if it will not come back: ayder cluster remove " + n.NodeID
	}
	return fmt.Sprintf("it does not respond at %s: %v", n.at.Host, n.failure), next
}

const makeSpace = "free some space or reduce retention (ayder topic retention); the node then resumes automatically"

// advice is for a node that is not ready, or "" if the advice for the cluster is enough.
func (v *survey) advice(n *node) string {
	address := cmp.Or(n.status.AdvertiseAddr, n.RaftAddr) // an older version does not say
	add := fmt.Sprintf("ayder cluster add %s %s, with --server set to a member", n.NodeID, cmp.Or(address, "RAFT_ADDR"))
	switch {
	case n.status.DiskFull:
		return makeSpace
	case n.status.LostIndex > 0:
		return "wait: it fetches them automatically while a majority is running"
	case len(n.status.Peers) == 0:
		return "it is not in a cluster yet: " + add
	case n == &v.first && n.status.Leader == nil:
		return "stop it, or add it again: " + add
	case address != n.RaftAddr: // no fault by itself: a node may be reached by way of another address
		return fmt.Sprintf("it is configured at %s, but the cluster has it at %s: the leader should correct this; "+
			"if it persists, check AYDER_HA_NODES on all nodes",
			n.status.AdvertiseAddr, n.RaftAddr)
	case !v.hasLeader():
		return ""
	case v.leader != nil && v.leader != n && !n.Connected:
		return fmt.Sprintf("the leader, %s, has no connection to it: check that %s is reachable from there, "+
			"and both nodes' logs", v.leader.NodeID, n.RaftAddr)
	}
	return "wait for it: ayder cluster wait-ready --server " + n.at.String()
}

func describeSkew(ahead time.Duration) string {
	word := "ahead"
	if ahead < 0 {
		word = "behind"
	}
	return fmt.Sprintf("%v %s", ahead.Abs().Round(clockShown), word)
}
