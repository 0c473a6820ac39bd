package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"
)

// fault is one thing that is wrong.
type fault struct {
	NodeID string `json:"node_id,omitempty"` // empty: the cluster as a whole
	Wrong  string `json:"wrong"`
	Next   string `json:"next"`
}

// faults says what is wrong with the cluster, and what to do next. Why a node is not ready is said in its own words,
// those of GET /ready; what to do about it follows from its status. Where nobody leads, that is said once and not for
// every node, and advice that needs a leader is not given.
func (v *survey) faults() (all []fault) {
	all = v.leaderless()
	for _, n := range v.nodes {
		add := func(wrong, next string) { all = append(all, fault{n.NodeID, n.NodeID + ": " + wrong, next}) }
		if n.says == nil {
			add(v.silent(n))
			continue
		}
		if !n.answered() {
			add(fmt.Sprintf("at %s, its address, %s answers", n.at.Host, n.says.NodeID),
				"correct that address in RF_HA_NODES and restart the node")
			continue
		}
		if next := v.next(n); n.unready != "" && next != "" {
			add(n.unready, next)
		}
		if n.says.DiskFull && n.unready == "" {
			add("the disk is full: there is no space for another segment", makeSpace)
		}
		if ahead, _ := v.clock(n); ahead.Abs() >= clockTolerance {
			add("its clock is "+describeSkew(ahead),
				"set it, and see that it stays so (NTP): what expires does so by the leader's clock")
		}
	}
	return all
}

// led tells whether a node knows who leads, even if that one could not be asked.
func (v *survey) led() bool {
	return slices.ContainsFunc(v.nodes, func(n *node) bool { return n.says != nil && n.says.Leader != nil })
}

// leaderless says why nobody leads, if that is so.
func (v *survey) leaderless() []fault {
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
	case v.led() || voters == 0:
		return nil
	case answer > voters/2:
		wrong = fmt.Sprintf("no leader is known, although answers came from %d of %d nodes with a vote", answer, voters)
		next = "they elect one within seconds; if not, see whether they reach each other's raft ports, " +
			"and what their logs say"
	default:
		wrong = fmt.Sprintf("no leader is known: answers came from %d of %d nodes with a vote, which is no majority, "+
			"and nothing can be written", answer, voters)
		next = fmt.Sprintf("start others again, each on its own disk, until %d run", voters/2+1)
	}
	return []fault{{"", wrong, next}}
}

// silent is about a node that did not say how it is.
func (v *survey) silent(n *node) (wrong, next string) {
	var answer *answerError
	var where *url.Error
	switch {
	case errors.Is(n.failure, errNoAddress) && v.first.at.Scheme == "https":
		return "its address for TLS is not known", "give it an https_port in RF_HA_NODES"
	case errors.Is(n.failure, errNoAddress):
		return "it has not been heard from yet", "start it, with its own address in RF_HA_NODES"
	case errors.As(n.failure, &answer) &&
		(answer.Status == http.StatusUnauthorized || answer.Status == http.StatusForbidden):
		return fmt.Sprintf("it does not take the token: %v", answer),
			"give all nodes the same tokens (RF_BEARER_TOKENS)"
	}
	cause := n.failure
	if errors.As(cause, &where) {
		cause = where.Err
	}
	next = "start it again; if it ended by itself, its log says why"
	if v.led() {
		next += "; if it will not come back: ayder cluster remove " + n.NodeID
	}
	return fmt.Sprintf("it does not answer at %s: %v", n.at.Host, cause), next
}

const makeSpace = "make space, or have topics keep less (ayder topic retention); it goes on by itself then"

// next is what to do about a node that is not ready; empty: what is done about the cluster is enough.
func (v *survey) next(n *node) string {
	address := cmp.Or(n.says.AdvertiseAddr, n.RaftAddr) // an older version does not say
	add := fmt.Sprintf("ayder cluster add %s %s, with --server of a member", n.NodeID, cmp.Or(address, "RAFT_ADDR"))
	switch {
	case n.says.DiskFull:
		return makeSpace
	case n.says.LostIndex > 0:
		return "wait: it gets them by itself while a majority runs"
	case len(n.says.Peers) == 0:
		return "it is in no cluster yet: " + add
	case n == &v.first && n.says.Leader == nil:
		return "stop it, or bring it in again: " + add
	case address != n.RaftAddr: // no fault by itself: a node may be reached by way of another address
		return fmt.Sprintf("its settings say that it is at %s, the cluster has it at %s: a leader corrects that; "+
			"if it stays so, see whether RF_HA_NODES is right on all nodes",
			n.says.AdvertiseAddr, n.RaftAddr)
	case !v.led():
		return ""
	case v.leader != nil && v.leader != n && !n.Connected:
		return fmt.Sprintf("%s, which leads, has no connection to it: see whether %s can be reached from there, "+
			"and what both logs say", v.leader.NodeID, n.RaftAddr)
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
