package broker

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/health"
	"ayder/internal/metrics"
	"ayder/internal/record"
	"ayder/netpoll"
	"ayder/raftlog"
)

const (
	singleNodeID   = "single"      // a single node's id
	singleNodeTerm = 1             // the term of every frame that it writes
	readyLagMax    = health.LagMax // entries behind the leader from which on a node is not ready
)

// Status is the cluster as this node sees it at one moment.
type Status struct {
	raftlog.Status
	WriteDisks int // that a write waits for by default
}

// Status never blocks. A single node is its own leader. A node that was elected but cannot serve yet is reported as a
// candidate, so that clients waiting for a leader do not write too early.
func (b *Broker) Status() *Status {
	c := b.options.Cluster
	if c == nil {
		return b.singleNodeStatus()
	}
	st := &Status{Status: *c.Status()}
	if b.lacksLog.Load() && (st.CaughtUp || (!st.Filling && !b.startedEmpty)) {
		b.lacksLog.Store(false)
	}
	if st.Role == raftlog.RoleLeader && !c.Leading() {
		st.Role = raftlog.RoleCandidate
	}
	voters := 0
	for _, m := range st.Members {
		if m.Voter {
			voters++
		}
	}
	st.WriteDisks = concernOf(b.options.WriteDisks, voters).disks(voters)
	return st
}

func (b *Broker) singleNodeStatus() *Status {
	index := b.Applied()
	self := raftlog.MemberStatus{Peer: raftlog.Peer{ID: singleNodeID}, Voter: true, Connected: true, Match: index}
	return &Status{WriteDisks: 1, Status: raftlog.Status{
		NodeID: singleNodeID, Role: raftlog.RoleLeader, Term: singleNodeTerm, Leader: singleNodeID,
		CommitIndex: index, AppliedIndex: index, LeaderCommit: index, LastIndex: index,
		CaughtUp: true, FreshQuorum: b.NotReadyReason() == "", Members: []raftlog.MemberStatus{self},
	}}
}

// Leader returns the other node that leads a stream, which is where to send a request after ErrNotLeader.
func (b *Broker) Leader(record.Stream) (raftlog.Peer, error) {
	switch st := b.Status(); {
	case st.removed():
		return raftlog.Peer{}, problem.NodeRemoved
	case st.Leader == "" || st.Leader == st.NodeID:
		return raftlog.Peer{}, problem.NoLeader
	default:
		return raftlog.Peer{ID: st.Leader, HTTPAddr: st.LeaderHTTP, HTTPSAddr: st.LeaderHTTPS}, nil
	}
}

var (
	errNoLog    = problem.NoLeader.With("This node lacks the cluster's log and knows no leader; use another node")
	errFirstLog = problem.Starting.With("This node is still receiving the cluster's log; use another node")
)

// Age is how long ago this node last had all that was committed. If it has not since its start, the age is unknown, and
// the time since then is returned.
func (b *Broker) Age() (_ time.Duration, known bool) {
	if b.options.Cluster == nil {
		return 0, true
	}
	return b.options.Cluster.Age()
}

// CheckHasLog refuses the reads of a node that began empty and has never caught up, because it would deny what the
// cluster has. A node that has had the log answers from it, however long it has been cut off.
func (b *Broker) CheckHasLog() error {
	if !b.lacksLog.Load() {
		return nil
	}
	switch st := b.Status(); {
	case !b.lacksLog.Load():
		return nil
	case st.Leader == "" || st.Leader == st.NodeID:
		return errNoLog
	}
	return errFirstLog
}

// Lag is how many entries the node has still to apply.
func (st *Status) Lag() uint64 {
	return max(st.LeaderCommit, st.CommitIndex, st.AppliedIndex) - st.AppliedIndex
}

// removed reports that this node is not among the members. While a leader sends it entries it is being added.
// One that has never caught up may know only the members from before it was added.
func (st *Status) removed() bool {
	self := func(m raftlog.MemberStatus) bool { return m.ID == st.NodeID }
	missing := len(st.Members) > 0 && !slices.ContainsFunc(st.Members, self)
	return st.Leader == "" && !st.Filling && (st.Removed || missing)
}

// NotReadyReason says why writes are not accepted, or nothing.
func (b *Broker) NotReadyReason() string { return b.notReadyReason(b.noSpaceReason) }

// NotServingReason is NotReadyReason for clients that read, commit and delete, which they can on a full disk.
func (b *Broker) NotServingReason() string {
	return b.notReadyReason(func(st *Status) string {
		if b.shortage() != aof.NoShortage {
			return ""
		}
		return b.noSpaceReason(st)
	})
}

func (b *Broker) notReadyReason(noSpaceReason func(*Status) string) string {
	if !b.allRunning() {
		return "starting"
	}
	if b.loops[0].net.Draining() {
		return "stopping"
	}
	if err := b.failure.Load(); err != nil {
		return "storage failed: " + (*err).Error()
	}
	if b.options.LogErr != nil {
		if err := b.options.LogErr(); err != nil {
			return "storage failed: " + err.Error()
		}
	}
	if b.options.Cluster != nil {
		st := b.Status()
		return cmp.Or(st.notReadyReason(), noSpaceReason(st))
	}
	return noSpaceReason(nil)
}

// notReadyReason returns the reason that a cluster node should not get clients, or "".
func (st *Status) notReadyReason() string {
	switch {
	case st.Lost > 0:
		return st.refetchReason()
	case st.removed():
		return "this node was removed from the cluster"
	case st.Leader == "":
		return "no leader is known"
	case st.Leader == st.NodeID && st.Role != raftlog.RoleLeader:
		return "this node is about to become leader"
	case !st.FreshQuorum:
		return "no recent contact with a majority"
	case st.DiskFull && st.Leader != st.NodeID && st.Lag() > 0:
		return fmt.Sprintf("the disk is full: %d entries behind the leader, with no space to store them", st.Lag())
	case !st.CaughtUp || st.Lag() > readyLagMax:
		return fmt.Sprintf("catching up: %d entries behind the leader", st.Lag())
	}
	return ""
}

// refetchReason says what a node waits for whose log was damaged.
func (st *Status) refetchReason() string {
	until := fmt.Sprintf("up to index %d", st.Lost)
	if st.Lost == math.MaxUint64 {
		until = "up to the next term (POST /ha/transfer starts one)"
	}
	s := fmt.Sprintf(
		"this node's log was damaged, or discarded for lack of space: "+
			"it is at index %d and is fetching entries %s from the other nodes", st.LastIndex, until)
	if st.Leader == "" {
		s += "; no leader is known"
	}
	return s
}

func (b *Broker) shortage() aof.Shortage {
	if b.options.Shortage == nil {
		return aof.NoShortage
	}
	return b.options.Shortage()
}

func (b *Broker) noInodes() bool { return b.options.NoInodes != nil && b.options.NoInodes() }

var errNoInodes = problem.DiskFull.With("The file system has no inodes left; writes resume when files are deleted")

// errDiskFull is the refusal of a write during a shortage.
func (b *Broker) errDiskFull() error {
	if b.noInodes() {
		return errNoInodes
	}
	return problem.DiskFull
}

// noSpaceReason returns a message if writes are refused for lack of space, or "".
func (b *Broker) noSpaceReason(st *Status) string {
	switch {
	case b.shortage() == aof.NoShortage && b.options.Prepared != nil && !b.options.Prepared():
		return "starting: the log is preparing its first segments"
	case b.shortage() == aof.NoShortage:
		return ""
	case st != nil && !st.DiskFull:
		return "too many other nodes have full disks: writes are refused until data is deleted or space is added"
	case b.noInodes():
		return "the file system has no inodes left: nothing more can be stored here until files are deleted"
	case st != nil && st.Role != raftlog.RoleLeader:
		return "the disk is full: this node will fall behind unless data is deleted or space is added"
	}
	return "the disk is full: writes are refused until data is deleted or space is added"
}

// LoopProblems is what only the loops know to be wrong.
type LoopProblems struct {
	CommitWait       time.Duration        // of the oldest batch that the log has not committed
	Pipelines        []StoppedPipeline    // of all tokens, by name; see Call.CanSee
	HandOvers        []HandOver           // of all tokens; only a leader has any
	FullGroups       []*engine.Membership // likewise
	UnstoredPatterns []*engine.Membership // the server has no room for their patterns
}

// LoopProblems waits for the loops, or until the broker stops. It belongs to no call, so one may give up on it. The
// loops also hand their times to the history, by which slowness is judged.
func (b *Broker) LoopProblems() (t LoopProblems) {
	parts := make([]LoopProblems, len(b.loops))
	if !b.onLoops(b.loops, func(l *Loop) { parts[l.index] = l.trouble() }) {
		return t
	}
	for _, part := range parts {
		t.CommitWait = max(t.CommitWait, part.CommitWait)
		t.Pipelines = append(t.Pipelines, part.Pipelines...)
		t.HandOvers = append(t.HandOvers, part.HandOvers...)
		t.FullGroups = append(t.FullGroups, part.FullGroups...)
		t.UnstoredPatterns = append(t.UnstoredPatterns, part.UnstoredPatterns...)
	}
	byName := func(a, b StoppedPipeline) int { return cmp.Compare(a.Spec().Name, b.Spec().Name) }
	slices.SortFunc(t.Pipelines, byName)
	return t
}

func (l *Loop) trouble() (t LoopProblems) {
	l.slow.Flush()
	t.HandOvers, t.FullGroups = l.members.handOvers(), l.members.fullGroups()
	t.UnstoredPatterns = l.members.withUnstoredPatterns()
	if waiting := l.batches.inFlight; len(waiting) > 0 {
		t.CommitWait = time.Duration(netpoll.Now() - waiting[0].submitted)
	}
	t.Pipelines = l.pipelines.stopped()
	return t
}

// Queues returns how many requests wait on this loop, and for what.
func (l *Loop) Queues() []metrics.Queue {
	parked := len(l.waits.trailing)
	for c := range l.batches.uncommitted {
		for range c.waiting {
			parked++
		}
	}
	return []metrics.Queue{
		{Name: "parked_replies", Loop: l.index, Depth: parked},
		{Name: "commits_in_flight", Loop: l.index, Depth: len(l.batches.inFlight)},
		{Name: "held_back", Loop: l.index, Depth: len(l.waits.retries) + len(l.atomics.waiting)},
		{Name: "reads_unconfirmed", Loop: l.index, Depth: l.waits.barrier.len()},
	}
}

// Observe adds the broker's totals to a sample.
func (b *Broker) Observe(s *metrics.Sample) {
	for _, l := range b.loops {
		s.Counters = append(s.Counters, l.counters)
		s.Commits = append(s.Commits, l.batches.stats)
	}
	s.Loops = b.Loops()
	s.Shards = b.Shards()
	s.Slow = b.options.Slow.Counts()
	e := b.options.Engine
	s.Keys, s.RocketBytes = e.KVKeys(), e.RocketBytes()
	s.Ready, s.Queries = b.NotReadyReason() == "", b.queryWorkers.Stats()
	s.PipelineMemory, s.PipelineMemoryLimit = b.PipelineMemory()
	s.ResponseMemory = metrics.ResponseMemory(b.responseMemory.Stats())
}
