package health

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"ayder/client"
)

// A client behind published ports, a forwarded port or a load balancer cannot reach the members at their own addresses.
// That says nothing about them, so it takes the survey that a node makes from inside.

// NotSurveyed is the reason in the list of a node that knows only its own problems. Every version words it alike.
const NotSurveyed = "the other nodes were not asked, because this one does not forward requests, or got only a ticket"

// insideView is a node's answer to GET /admin/problems.
type insideView struct {
	List
	OK    bool      `json:"ok"`
	Nodes []Summary `json:"nodes"`
}

// useGiven looks for the members that have not answered among the given servers.
func (v *Survey) useGiven(ctx context.Context) {
	if !slices.ContainsFunc(v.Nodes, func(n *Node) bool { return !n.Answered() }) {
		return
	}
	var asked sync.WaitGroup
	for _, server := range v.given {
		if server.Status == nil && server.Failure == nil {
			asked.Go(func() { v.ask(ctx, server) })
		}
	}
	asked.Wait()
	for _, server := range v.given {
		if server.Status == nil || server.Status.inOtherClusterThan(v.first.Status) { // clusters name their nodes alike
			continue
		}
		if n := v.node(server.Status.NodeID); n != nil && !n.Answered() {
			member := n.Member
			*n = *server
			n.Member, n.forwarded = member, true
		}
	}
}

func (v *Survey) node(id string) *Node {
	if i := slices.IndexFunc(v.Nodes, func(n *Node) bool { return n.NodeID == id }); i >= 0 {
		return v.Nodes[i]
	}
	return nil
}

func (n *Node) atOwnAddress() bool { return n.Answered() && !n.forwarded }

// outside reports that the members' addresses do not work from here, not even that of a node that is running.
func (v *Survey) outside() bool {
	return slices.ContainsFunc(v.Nodes, func(n *Node) bool { return n.forwarded }) &&
		!slices.ContainsFunc(v.Nodes, func(n *Node) bool { return n.atOwnAddress() && !n.unlisted })
}

// heard reports that Raft is in touch with a node. Without the leader's word, that is known only of the leader itself.
func (v *Survey) heard(n *Node) bool {
	if v.leader != nil {
		return n.inTouch()
	}
	return slices.ContainsFunc(v.Nodes, func(other *Node) bool {
		return other.Answered() && other.Status.Leader != nil && other.Status.Leader.NodeID == n.NodeID
	})
}

// askInside fetches a node's survey, unless every member has either answered at its own address or lost the leader too.
func (v *Survey) askInside(ctx context.Context) {
	inDoubt := func(n *Node) bool {
		return n.forwarded || (!n.Answered() && (v.leader == nil || v.heard(n)))
	}
	if !slices.ContainsFunc(v.Nodes, inDoubt) {
		return
	}
	// The node waits for its own report, for the members that it knows, and for those that only the leader knows.
	ctx, cancel := context.WithTimeout(ctx, v.Timeout+3*NodeTimeout)
	defer cancel()
	view := &insideView{}
	body, err := v.Get(ctx, cmp.Or(v.referenceNode(), &v.first).At, "/admin/problems", nil)
	if err == nil {
		err = json.Unmarshal(body, view)
	}
	switch {
	case err != nil:
		v.noView = fmt.Errorf("asking through another node failed: %w", err)
	case !view.OK: // Any other JSON would pass for an empty list of problems.
		v.noView = errors.New("the node that was asked has sent no survey")
	case slices.ContainsFunc(view.Problems, func(p Problem) bool { return p.Reason == NotSurveyed }):
		v.noView = errors.New("the nodes do not ask each other (AYDER_HA_FORWARD=0)")
	case view.Nodes == nil:
		v.noView = fmt.Errorf("%w: the survey lists no nodes", client.ErrOldServer)
	case slices.ContainsFunc(v.Nodes, func(n *Node) bool { return !n.Answered() && view.row(n) == nil }):
		v.noView = errors.New("the node that was asked does not know all members")
	default:
		v.view = view
	}
}

// problemsFromInside is the list of the node that was asked, corrected by what only this side has seen. It is taken
// whole, because behind a load balancer the answers that make up one node's report may have come from several.
func (v *Survey) problemsFromInside() *List {
	l := &List{Problems: slices.Clone(v.view.Problems), Prefixed: v.view.Prefixed}
	for kind, n := range v.view.Counts {
		l.count(kind, n)
	}
	if v.leader != nil {
		l.remove(func(p Problem) bool { return p.Kind == NoLeader })
	}
	for _, n := range v.Nodes {
		of := func(p Problem) bool { return p.Node == n.NodeID }
		missed := v.view.missed(n)
		if n.Answered() && (missed || (n.unlisted && !slices.ContainsFunc(l.Problems, of))) {
			// If its own address fails from both sides, that stays a fault: requests are forwarded there.
			l.remove(func(p Problem) bool { return of(p) && (p.Kind != Unreachable || !n.forwarded) })
			v.checkMember(l, n)
		}
	}
	for i := range l.Problems {
		if n := v.node(l.Problems[i].Node); n != nil {
			v.adviseFromHere(&l.Problems[i], n)
		}
	}
	return l.sorted()
}

func (view *insideView) row(n *Node) *Summary {
	if i := slices.IndexFunc(view.Nodes, func(row Summary) bool { return row.NodeID == n.NodeID }); i >= 0 {
		return &view.Nodes[i]
	}
	return nil
}

// missed reports that the survey got no answer from a node.
func (view *insideView) missed(n *Node) bool {
	return slices.ContainsFunc(view.Problems, func(p Problem) bool {
		return p.Node == n.NodeID && p.Kind == Unreachable
	})
}

// adviseFromHere replaces advice that is right only where the survey was made.
func (v *Survey) adviseFromHere(p *Problem, n *Node) {
	switch waits := strings.HasPrefix(p.Advice, awaitReady); {
	case waits && n.atOwnAddress():
		p.Advice = awaitReady + " --server " + n.At.String()
	case waits:
		p.Advice = "wait for it, until ayder cluster status --nodes-only exits with 0"
	case strings.HasPrefix(p.Advice, restartIt) && (n.Answered() || (v.outside() && v.heard(n))):
		p.Advice = "it was running a moment ago; if this lasts, check that the nodes can reach each other " +
			"at the addresses in AYDER_HA_NODES"
	}
}

// checkHidden is for a member that cannot be reached from outside, when no node has made a survey. Only Raft's word is
// left. A node of which nothing is known counts as a fault, because scripts stop the next one when there is none.
func (v *Survey) checkHidden(l *List, n *Node) {
	switch {
	case v.heard(n) && v.leader != nil:
		l.checkLag(&n.Member)
	case v.heard(n):
	case v.leader != nil:
		l.add(Unreachable, n.NodeID, "it does not answer the leader", v.restartAdvice(n))
	default:
		l.add(Unreachable, n.NodeID,
			fmt.Sprintf("it cannot be reached from here, so its state is unknown; %v", v.noView), askDirectly)
	}
}

const askDirectly = "give --server an address for each node, or run this where the nodes' own addresses work"

// Hidden reports that a member has not answered, but is running according to the others.
func (v *Survey) Hidden(n *Node) bool {
	if v.view != nil {
		return !n.Answered() && !v.view.missed(n)
	}
	return !n.Answered() && v.outside() && v.heard(n)
}

// NoteHidden adds a notice that names the members which are known only through others.
func (v *Survey) NoteHidden(l *List) {
	var ids []string
	causes := ""
	for _, n := range v.Nodes {
		if !v.Hidden(n) {
			continue
		}
		ids = append(ids, n.NodeID)
		if n.Failure != nil && !v.outside() { // other addresses work from here, so this one probably should
			causes += fmt.Sprintf(" (%s: %v)", n.NodeID, n.Failure)
		}
	}
	if ids == nil {
		return
	}
	reason := strings.Join(ids, ", ") + " cannot be reached from here, "
	if v.view != nil {
		l.add(Unchecked, "", reason+"so another node has asked instead"+causes, "to ask directly, "+askDirectly)
	} else {
		l.add(Unchecked, "", reason+fmt.Sprintf("so only contact with the cluster was checked; %v", v.noView),
			"to check the rest, "+askDirectly)
	}
}
