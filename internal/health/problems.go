package health

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"ayder/client"
)

const (
	refusedRelease = "its release is too old for the cluster"
	freeSpace      = "free some space, reduce retention (ayder topic retention), " +
		"or keep less of a tiered topic on disk (ayder topic tier --local)"
	makeSpace  = freeSpace + "; the node then resumes automatically"
	awaitVotes = "an election should finish within seconds; if not, " +
		"check the nodes' logs and that they can reach each other's raft ports"

	// Every version begins this advice alike, so a client can recognize it.
	awaitReady = "wait for it: ayder cluster wait-ready"
	restartIt  = "restart it; if it exited on its own, its log says why"
)

// Problems lists what is wrong with the cluster, and what to do about it. The reason that a node is not ready is quoted
// from its GET /ready, and the advice is derived from its status. A missing leader is reported once rather than per
// node, and advice that needs a leader is then omitted.
func (v *Survey) Problems() *List {
	if v.view != nil {
		return v.problemsFromInside()
	}
	l := &List{}
	v.checkLeadership(l)
	for _, n := range v.Nodes {
		v.checkMember(l, n)
	}
	v.checkVersions(l)
	if l.Prefixed {
		l.add(Unchecked, "", "the token has a prefix, so only its own runners and pipelines were checked",
			"ask with a token that has none to check them all")
	}
	return l.sorted()
}

func (v *Survey) checkMember(l *List, n *Node) {
	switch why := v.whyTooOld(n); {
	case why != "":
		l.add(NotReady, n.NodeID, refusedRelease, why)
	case !n.Answered() && v.outside():
		v.checkHidden(l, n)
	case n.Status == nil:
		l.Add(v.unreachableProblem(n))
	case !n.Answered():
		l.add(Unreachable, n.NodeID, fmt.Sprintf("its address %s is answered by %s", n.At.Host, n.Status.NodeID),
			"correct that address in AYDER_HA_NODES and restart the node")
	case v.inOtherCluster(n):
		l.add(NotReady, n.NodeID, "it belongs to another cluster than "+v.referenceNode().NodeID+
			", so they refuse each other", v.otherClusterAdvice(n))
	default:
		v.checkNode(l, n)
	}
}

// whyTooOld asks every node, because a leader that is too old itself refuses nobody.
func (v *Survey) whyTooOld(n *Node) string {
	for _, other := range v.Nodes {
		for i := 0; other.Status != nil && i < len(other.Status.Peers); i++ {
			if m := &other.Status.Peers[i]; m.NodeID == n.NodeID && m.TooOld != "" {
				return m.TooOld
			}
		}
	}
	return n.TooOld
}

// LocalProblems lists what a node knows without asking: its own problems and, if it leads, what Raft shows of the
// others.
func LocalProblems(self Report) *List {
	l, s := &List{}, self.Status
	n := &Node{Member: Member{NodeID: s.NodeID, RaftAddr: s.AdvertiseAddr}, Report: self}
	v := &Survey{Nodes: []*Node{n}}
	if s.Leader == nil {
		l.add(NoLeader, s.NodeID, "it knows no leader", awaitVotes)
	}
	v.checkNode(l, n)
	for _, m := range s.Peers {
		switch {
		case m.TooOld != "":
			l.add(NotReady, m.NodeID, refusedRelease, m.TooOld)
		case s.Role != "leader":
		case !m.inTouch():
			l.add(Unreachable, m.NodeID, "it does not answer the leader",
				"restart it, or check that "+m.RaftAddr+" is reachable from the leader")
		default:
			l.checkLag(&m)
			l.checkClock(m.NodeID, m.ClockAhead-s.correction())
		}
	}
	return l.sorted()
}

func (l *List) add(kind Kind, node, reason, advice string) {
	l.Add(Problem{Kind: kind, Node: node, Reason: reason, Advice: advice})
}

// checkNode adds the problems of a node that has answered.
func (v *Survey) checkNode(l *List, n *Node) {
	s := n.Status
	if kind, advice := v.classifyNotReady(n); n.NotReady != "" && advice != "" {
		l.add(kind, n.NodeID, n.NotReady, advice)
	}
	switch {
	case s.DiskFull && n.NotReady == "":
		l.add(DiskFull, n.NodeID, "the disk is full: there is no space for another segment", makeSpace)
	case !s.DiskFull && DiskIsLow(s.DiskFree, s.DiskSize):
		l.add(DiskLow, n.NodeID,
			fmt.Sprintf("the disk is nearly full: %d of %d MiB are free", s.DiskFree>>20, s.DiskSize>>20),
			freeSpace+"; a full disk refuses writes")
	}
	if s.Damaged > 0 {
		advice := "stop the server and run ayder repair, with a backup if there is one"
		if len(v.Nodes) > 1 || len(s.Peers) > 1 {
			advice = "wait: it refills them from any node that has a copy; if this lasts, its log says why"
		}
		l.add(Damage, n.NodeID, fmt.Sprintf("its log has damaged segments: %d", s.Damaged), advice)
	}
	if v.leader != nil && v.leader != n && n.NotReady == "" {
		l.checkLag(&n.Member)
	}
	ahead, _ := v.ClockSkew(n)
	l.checkClock(n.NodeID, ahead)
	switch {
	case n.Failure != nil:
		l.add(Unreachable, n.NodeID, fmt.Sprintf("it does not list its problems: %v", n.Failure),
			"ask again; if this lasts, see its log")
	case n.Own == nil:
		l.add(Unchecked, n.NodeID, "a gateway hides its memory, certificates, routes, backup, runners and pipelines",
			"let GET /admin/problems pass")
	default:
		l.mergeNodeProblems(n.NodeID, n.Own)
	}
}

func (l *List) checkLag(m *Member) {
	if m.Lag > LagMax {
		l.add(Lagging, m.NodeID, fmt.Sprintf("it is %d entries behind the leader", m.Lag),
			"wait if it has just started; otherwise check its disk and its network")
	}
}

func (l *List) checkClock(node string, ahead time.Duration) {
	if ahead.Abs() < clockTolerance {
		return
	}
	word := "ahead"
	if ahead < 0 {
		word = "behind"
	}
	l.add(Clock, node, fmt.Sprintf("its clock is %v %s", ahead.Abs().Round(ClockShown), word),
		"correct the clock and keep it in sync (NTP): expiry follows the leader's clock")
}

// checkVersions gives only a notice, because scripts that upgrade node by node wait for the status to be clean.
func (v *Survey) checkVersions(l *List) {
	var each []string
	versions := map[string]bool{}
	for _, n := range v.Nodes {
		if n.Answered() && n.Status.Version != "" { // a stalled node may not know its own
			versions[n.Status.Version] = true
			each = append(each, n.NodeID+" has "+n.Status.Version)
		}
	}
	if len(versions) > 1 {
		l.add(MixedVersions, "", "the nodes run different versions: "+strings.Join(each, ", "),
			"finish the upgrade; new features wait until every node has them")
	}
}

// hasLeader reports whether a node knows who leads, even if that one could not be asked.
func (v *Survey) hasLeader() bool {
	knows := func(n *Node) bool { return n.Status != nil && n.Status.Leader != nil }
	return knows(&v.first) || slices.ContainsFunc(v.Nodes, knows)
}

// referenceNode is the node whose cluster counts as the real one: the leader, or else the one that has applied most.
// It is nil if no node has answered.
func (v *Survey) referenceNode() *Node {
	if v.leader != nil {
		return v.leader
	}
	var best *Node
	for _, n := range v.Nodes {
		if n.Answered() && (best == nil || n.Status.AppliedIndex > best.Status.AppliedIndex) {
			best = n
		}
	}
	return best
}

// inOtherCluster must be called only for a node that has answered.
func (v *Survey) inOtherCluster(n *Node) bool {
	return n.Status.inOtherClusterThan(v.referenceNode().Status)
}

// otherClusterAdvice says to empty a directory only if it holds nothing, because its cluster may be the real one.
func (v *Survey) otherClusterAdvice(n *Node) string {
	if n.Status.AppliedIndex > 0 {
		return "check AYDER_HA_NODES; both clusters have a history, and those cannot be merged, " +
			"so find out which has your data before you empty any directory"
	}
	return "it has founded its own, on an empty directory: stop it, empty that again, and start it without " +
		"AYDER_HA_BOOTSTRAP_LEADER or AYDER_HA_FOUNDER; then " + replaceCommands(n)
}

// mayVote reports that a voter has answered, and could help to elect a leader. One without a log can do so only while
// the cluster is being founded.
func (v *Survey) mayVote(n *Node) bool {
	return n.Answered() && !v.inOtherCluster(n) &&
		(len(n.Status.Peers) > 0 || v.referenceNode().Status.AppliedIndex == 0)
}

// checkLeadership says why nobody leads, if that is so.
func (v *Survey) checkLeadership(l *List) {
	voters := 0
	answer := 0
	responded := "responded"
	for _, n := range v.Nodes {
		if n.Voter {
			voters++
			if v.mayVote(n) {
				answer++
			} else if n.Answered() {
				responded = "responded with the cluster's log"
			}
		}
	}
	switch {
	case v.hasLeader() || voters == 0:
	case answer <= voters/2 && v.outside(): // the others may be running
		l.add(NoLeader, "", "no leader is known to the nodes that can be reached from here", awaitVotes)
	case answer > voters/2:
		l.add(NoLeader, "", fmt.Sprintf("no leader is known, although %d of %d voters %s", answer, voters, responded),
			awaitVotes)
	default:
		l.add(NoLeader, "", fmt.Sprintf("no leader is known: only %d of %d voters %s, which is not a majority, "+
			"so nothing can be written", answer, voters, responded),
			fmt.Sprintf("restart other nodes, each with its own data, until %d are running", voters/2+1))
	}
}

// unreachableProblem is the problem of a node that did not say how it is.
func (v *Survey) unreachableProblem(n *Node) Problem {
	p := Problem{Kind: Unreachable, Node: n.NodeID}
	switch status := refusal(n.Failure).Status; {
	case errors.Is(n.Failure, ErrNoAddress) && v.first.At.Scheme == "https":
		p.Reason, p.Advice = "its TLS address is unknown", "give it an https_port in AYDER_HA_NODES"
	case errors.Is(n.Failure, ErrNoAddress):
		p.Reason, p.Advice = "it has never responded", "start it, with its own address in AYDER_HA_NODES"
	case errors.Is(n.Failure, client.ErrOldServer):
		p.Reason, p.Advice = n.Failure.Error(), "upgrade it, or use the command line of its own release"
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		p.Reason = fmt.Sprintf("it rejects the token: %v", n.Failure)
		p.Advice = "give all nodes the same tokens (AYDER_BEARER_TOKENS)"
	case status == http.StatusTooManyRequests:
		p.Reason = fmt.Sprintf("it limits the token: %v", n.Failure)
		p.Advice = "ask again, or with a token that has no rate limit"
	default:
		p.Reason = fmt.Sprintf("it does not respond at %s: %v", n.At.Host, n.Failure)
		p.Advice = v.restartAdvice(n)
	}
	return p
}

func (v *Survey) restartAdvice(n *Node) string {
	if v.hasLeader() {
		return restartIt + "; if it will not come back: ayder cluster remove " + n.NodeID
	}
	return restartIt
}

// raftAddr is where a node that has answered wants to be reached. A stalled one may not say.
func (n *Node) raftAddr() string { return cmp.Or(n.Status.AdvertiseAddr, n.RaftAddr) }

func addCommand(n *Node) string {
	return fmt.Sprintf("ayder cluster add %s %s", n.NodeID, cmp.Or(n.raftAddr(), "RAFT_ADDR"))
}

// replaceCommands makes the cluster accept a member's new directory.
func replaceCommands(n *Node) string {
	commands := "ayder cluster remove " + n.NodeID + " && " + addCommand(n)
	if n.Voter {
		commands += " && ayder cluster promote " + n.NodeID + " --wait"
	}
	return commands
}

// emptyAdvice is for a node that has no log. It cannot tell whether it is a member; only the others can.
func (v *Survey) emptyAdvice(n *Node) string {
	add := "it is not in a cluster yet: " + addCommand(n) + ", with --server set to a member"
	switch {
	case v.first.Status == nil || len(v.first.Status.Peers) == 0:
		return add + "; if it is a member that has lost its directory, ayder cluster remove " + n.NodeID +
			" comes first"
	case n.unlisted:
		return add
	case v.leader != nil && n.Connected:
		return "wait: the leader has reached it, and is sending the log"
	}
	return "it is a member, but has no log; if it has lost its directory: " + replaceCommands(n) +
		"; otherwise check that the others can reach " + n.RaftAddr
}

// classifyNotReady goes by the node's reason, which every version words alike. The advice is "" if that for the cluster
// is enough.
func (v *Survey) classifyNotReady(n *Node) (kind Kind, advice string) {
	s := n.Status
	switch {
	case strings.Contains(n.NotReady, "the data directory is no longer"):
		return LogStopped, "stop any other server on that directory, put it back or restore a backup, and restart " +
			"the node; if its files were deleted, copy what you need from the node first"
	case strings.Contains(n.NotReady, "no inodes left"):
		return DiskFull, "delete files on that file system (df -i counts them); the node then resumes automatically"
	case strings.HasPrefix(n.NotReady, "storage failed"):
		return LogStopped, "check dmesg, fix or replace the disk, and restart the node; no acknowledged write is lost"
	case s.DiskFull || strings.Contains(n.NotReady, "full disks") || strings.Contains(n.NotReady, "disk is full"):
		return DiskFull, makeSpace
	case s.LostIndex > 0:
		return Damage, "wait: it fetches them automatically while a majority is running"
	case len(s.Peers) == 0:
		return NotReady, v.emptyAdvice(n)
	case n.unlisted && s.Leader == nil:
		return NotReady, "stop it, or add it again: " + addCommand(n) + ", with --server set to a member"
	case n.raftAddr() != n.RaftAddr: // no fault by itself: a node may be reached by way of another address
		return NotReady, fmt.Sprintf("it is configured at %s, but the cluster has it at %s: "+
			"the leader should correct this; if it persists, check AYDER_HA_NODES on all nodes",
			s.AdvertiseAddr, n.RaftAddr)
	case !v.hasLeader():
		return NotReady, ""
	case v.leader != nil && v.leader != n && !n.Connected:
		return NotReady, fmt.Sprintf("the leader, %s, has no connection to it: check that %s is reachable from there, "+
			"and both nodes' logs", v.leader.NodeID, n.RaftAddr)
	}
	advice = awaitReady
	if n.At != nil && n.At.Host != "" {
		advice += " --server " + n.At.String()
	}
	if strings.HasPrefix(n.NotReady, "catching up") {
		return Lagging, advice
	}
	return NotReady, advice
}
